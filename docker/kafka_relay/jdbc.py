"""Turns a JDBC URL into libpq's form.

A parameter is translated, is passed over because it only tunes Java's driver, or is refused. libpq refuses each name
that it doesn't know, so an unlisted parameter can't silently leave the connection less secure.
"""
import re
from urllib.parse import parse_qsl, quote, urlencode

from .problems import Problem, format_message, log

JDBC_PREFIX = "jdbc:(?:aws-wrapper:)?"

NAMES = {"ApplicationName": "application_name", "connectTimeout": "connect_timeout", "gssEncMode": "gssencmode",
         "targetServerType": "target_session_attrs", "channelBinding": "channel_binding", "requireAuth": "require_auth",
         "sslNegotiation": "sslnegotiation", "kerberosServerName": "krbsrvname",
         "loadBalanceHosts": "load_balance_hosts"}
VALUES = {
    "targetServerType": {"master": "primary", "preferPrimary": "primary", "secondary": "standby", "slave": "standby",
                         "preferSecondary": "prefer-standby", "preferSlave": "prefer-standby"},
    "gssEncMode": {"allow": "prefer"},
    "loadBalanceHosts": {"true": "random"},
}

TUNING = re.compile(r"""
    adaptiveFetch(Maximum|Minimum)? | allowEncodingChanges | assumeMinServerVersion | autosave | cleanupSavepoints
  | binaryTransfer(Disable|Enable)? | classLoaderStrategy | convertBooleanToNumeric | currentSchema | stringtype
  | databaseMetadataCacheFields(MiB)? | defaultRowFetchSize | disableColumnSanitiser | escapeSyntaxCallMode
  | flushCacheOnDdl | groupStartupParameters | hideUnprivilegedObjects | hostRecheckSeconds | logger(File|Level)
  | logServerErrorDetail | logUnclosedConnections | maxResultBuffer | (maxSend|send|receive)BufferSize
  | preferQueryMode | preparedStatementCache(Queries|SizeMiB) | prepareThreshold | protocolVersion | readOnlyMode
  | quoteReturningIdentifiers | reWriteBatchedInserts(Size)? | tcpKeepAlive | tcpNoDelay | unknownLength
  | scramMaxIterations | (cancelSignal|gssResponse|login|query|socket|sslResponse)Timeout | xmlFactoryFactory
  # of AWS's wrapper
  | wrapperDialect | wrapperLoggerLevel | failoverTimeoutMs | failureDetection(Time|Interval|Count)
  # of other drivers, which PostgreSQL's ignores too
  | autoReconnect | characterEncoding | charSet | serverTimezone | useUnicode""", re.VERBOSE)

# These parameters are passed over only with such a value. AWS's other plugins log in.
HARMLESS_VALUES = {
    "readOnly": "false", "loadBalanceHosts": "false", "gsslib": "auto|gssapi",
    "wrapperPlugins": r"((failover2?|efm2?|auroraConnectionTracker|initialConnection|auroraStaleDns)(,|$))*",
}

USE_PASSWORD = 'Remove it, and give the password of a PostgreSQL role as "password" of the source.'
USE_CA = 'Remove it, write sslmode=verify-full, and give the certificate of the CA as "ca" of the source.'
USE_PROXY = ("Write the database's own address with sslmode. For Cloud SQL you can also run its Auth Proxy, and write "
             "the proxy's address, as in postgresql://relay@127.0.0.1/shop.")
REFUSED = {"socketFactory": USE_PROXY, "cloudSqlInstance": USE_PROXY, "authenticationPluginClassName": USE_PASSWORD,
           "wrapperPlugins": USE_PASSWORD, "sslfactory": USE_CA, "sslhostnameverifier": USE_CA,
           "sslpasswordcallback": "Remove it, and give the key's password as sslpassword."}

SSL_FACTORY = re.compile(r"org\.postgresql\.ssl\.(?:jdbc4\.)?(LibPQ|NonValidating|DefaultJavaSSL)Factory")


def is_harmless(name: str, value: str) -> bool:
    return bool(TUNING.fullmatch(name) or name in HARMLESS_VALUES and re.fullmatch(HARMLESS_VALUES[name], value))


def translate_tls(parameters: dict[str, str], has_ca: bool) -> None:
    """Replaces "ssl" and the driver's own values of "sslfactory" by parameters that verify at least as much."""
    factory = ""
    if known := SSL_FACTORY.fullmatch(parameters.get("sslfactory", "")):
        factory = known[1]
        del parameters["sslfactory"]
    if "sslmode" in parameters:
        parameters["sslmode"] = parameters["sslmode"].lower()

    # Java's driver verifies the certificate with ssl=true, and libpq would not. Aiven writes ssl=require.
    ssl = parameters.pop("ssl", "false").lower()
    if ssl in ("true", ""):
        parameters.setdefault("sslmode", "require" if factory == "NonValidating" else "verify-full")
    elif ssl in ("require", "verify-ca", "verify-full"):
        parameters.setdefault("sslmode", ssl)

    # This factory verifies by the system's CAs in each mode. libpq takes those only with verify-full.
    if factory == "DefaultJavaSSL" and parameters.get("sslmode") != "disable":
        parameters["sslmode"] = "verify-full"
        if not has_ca:
            parameters.setdefault("sslrootcert", "system")


def convert_jdbc_url(url: str, place: str, has_ca: bool) -> str:
    """Returns libpq's form of a JDBC URL, and any other connection string as it is."""
    prefix = re.match(f"{JDBC_PREFIX}(?=postgresql://)", url)
    if not prefix:
        return url
    address, _, query = url[prefix.end():].partition("?")

    # Java reads + in the database's name as a space, and libpq would keep it.
    address = re.sub(r"(?<=/)[^/@]*$", lambda name: name[0].replace("+", "%20"), address)
    given = dict(parse_qsl(query, keep_blank_values=True))
    passed = [name for name, value in given.items() if is_harmless(name, value)]
    parameters = {NAMES.get(name, name): VALUES.get(name, {}).get(value, value)
                  for name, value in given.items() if name not in passed}
    translate_tls(parameters, has_ca)
    for name, hint in REFUSED.items():
        if name in parameters:
            raise Problem(f'{place}: the parameter "{name}" of the JDBC URL needs code in Java', hint=hint)
    if passed:
        log(format_message("NOTICE", f"{place}: passing over what only tunes Java's driver: {', '.join(passed)}"))
    return address + ("?" + urlencode(parameters, quote_via=quote) if parameters else "")
