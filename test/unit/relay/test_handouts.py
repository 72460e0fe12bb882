"""Kafka's settings and JDBC URLs in the forms that providers hand out."""
import contextlib
import io
import os
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from kafka_relay.problems import Problem
from kafka_relay.settings import Inputs

FILE = """\
name: shop
source:
  url: postgresql://db/shop
  include: public\\..*
kafka:
  bootstrap.servers: kafka:9092
"""
SECURITY = "org.apache.kafka.common.security"
PLAIN = f"sasl.jaas.config={SECURITY}.plain.PlainLoginModule required"
OAUTH = f"sasl.jaas.config={SECURITY}.oauthbearer.OAuthBearerLoginModule required"
IAM = "software.amazon.msk.auth.iam.IAM"
MSK = f"sasl.mechanism=AWS_MSK_IAM\nsasl.client.callback.handler.class={IAM}ClientCallbackHandler\n"


class HandoutTest(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.log = self.enterContext(contextlib.redirect_stderr(io.StringIO()))

    def read(self, content, **variables):
        (self.folder / "relay.yaml").write_text(content)
        with mock.patch.dict(os.environ, variables | {"RELAY_CONFIG_FILE": f"{self.folder}/relay.yaml"}, clear=True):
            return Inputs().read_settings()

    def read_kafka(self, content, **variables):
        kafka = self.read(content, **variables).kafka
        return {name: given.value for name, given in kafka.items() if name != "bootstrap.servers"}

    def read_lines(self, lines, **variables):
        (self.folder / "client.properties").write_bytes(lines.encode())
        return self.read_kafka(FILE + "  file: client.properties\n", **variables)

    def read_query(self, query, prefix="jdbc:", **variables):
        url = self.read(FILE.replace("postgresql://db/shop", f"{prefix}postgresql://db/shop?{query}"), **variables).url
        return url.removeprefix("postgresql://db/shop").removeprefix("?")

    def assert_refused(self, pattern, read, text):
        with self.subTest(text):
            with self.assertRaises(Problem) as caught:
                read(text)
            self.assertRegex(str(caught.exception), f"(?s){pattern}")
            self.assertNotIn("hush", str(caught.exception))

    def test_confluent(self):
        lines = (f"security.protocol=SASL_SSL\n{PLAIN} username='KEY' password='hush+/';\nsasl.mechanism=PLAIN\n"
                 "session.timeout.ms=45000\nacks=all\nbasic.auth.credentials.source=USER_INFO\n"
                 "basic.auth.user.info=KEY:hush\n")
        expected = {"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN", "sasl.username": "KEY",
                    "sasl.password": "hush+/", "schema.registry.basic.auth.user.info": "KEY:hush"}
        self.assertEqual(self.read_lines(lines), expected)
        self.assertRegex(self.log.getvalue(), 'line 4: passing over "session.timeout.ms".*\n.*line 5: .* "acks"')
        self.assertEqual(self.read_kafka(FILE, RELAY_KAFKA_PROPERTIES=lines), expected)
        self.assertNotIn("hush", self.log.getvalue())

    def test_oauth(self):
        self.assertEqual(
            self.read_lines(f"{OAUTH} clientId='a' clientSecret='b' extension_logicalCluster='c' extension_pool='d';\n"
                            "sasl.login.callback.handler.class="
                            f"{SECURITY}.oauthbearer.OAuthBearerLoginCallbackHandler"),
            {"sasl.oauthbearer.client.id": "a", "sasl.oauthbearer.client.secret": "b",
             "sasl.oauthbearer.method": "oidc", "sasl.oauthbearer.extensions": "logicalCluster=c,pool=d"})

    def test_msk(self):
        iam, lines = {"sasl.mechanism": "AWS_MSK_IAM"}, f"{MSK}sasl.jaas.config = {IAM}LoginModule required;\n"
        self.assertEqual(self.read_lines(lines), iam | {"aws.credentials": "environment"})
        self.assertEqual(self.read_lines(lines + "aws.access.key.id=a"), iam | {"aws.access.key.id": "a"})
        self.assertEqual(self.read_lines(f"sasl.mechanism=OAUTHBEARER\n{OAUTH};\nsasl.login.callback.handler.class="
                                         f"{IAM}OAuthBearerLoginCallbackHandler"),
                         iam | {"aws.credentials": "environment"})
        self.assertEqual(self.read_lines(f"sasl.jaas.config={SECURITY}.scram.ScramLoginModule required \\\n"
                                         'username=shop \\\n  password="b";'),
                         {"sasl.username": "shop", "sasl.password": "b"})

    def test_event_hubs(self):
        self.assertEqual(self.read_lines(f'{PLAIN} username="$ConnectionString" password="Endpoint=sb://a/;Key=b=";\n'
                                         "max.request.size=1000000\ngroup.id=$Default"),
                         {"sasl.username": "$ConnectionString", "sasl.password": "Endpoint=sb://a/;Key=b=",
                          "message.max.bytes": "1000000"})

    def test_certificates(self):
        (self.folder / "ca.pem").touch()
        self.assertEqual(self.read_lines("ssl.truststore.type=PEM\nssl.truststore.location=ca.pem\nssl.protocol=TLS\n"
                                         "ssl.keystore.type=PKCS12\nssl.keystore.location=/a.p12"),
                         {"ssl.ca.location": f"{self.folder}/ca.pem", "ssl.keystore.location": "/a.p12"})
        self.assertEqual(self.read_lines("ssl.ca.location=ca.pem", PGDATA=str(self.folder)),
                         {"ssl.ca.location": "ca.pem"})
        self.assertEqual(self.read_lines("ssl.truststore.certificates=-----BEGIN A----- \\\n ab \\\n -----END A-----"),
                         {"ssl.ca.pem": "-----BEGIN A-----\nab\n-----END A-----\n"})

    def test_what_secures_or_disagrees_is_left_for_the_extension_to_refuse(self):
        for line in ("acks=1", "enable.idempotence=false", "ssl.truststore.location=a.jks", "ssl.keystore.type=JKS",
                     "ssl.protocol=TLSv1.3", "ssl.enabled.protocols=TLSv1.3", "consumer.security.protocol=SSL",
                     "basic.auth.credentials.source=SASL_INHERIT", "sasl.login.callback.handler.class=a.B",
                     "sasl.jaas.config=com.sun.security.auth.module.Krb5LoginModule required;", f"{OAUTH};"):
            self.assertEqual(self.read_lines(line), dict([line.split("=", 1)]))
        self.assertEqual(self.log.getvalue(), "")

    def test_a_login_is_translated_whole_or_refused(self):
        for pattern, lines in (
                ("line 1: .* not of the form", f'{PLAIN} username="a" password="hush"hush";'),
                ("line 1: .* not of the form", f'{PLAIN} username="a"; a.B required password="hush";'),
                ("line 1: .* an option", f'{PLAIN} username="a" password="a" hush="b";'),
                ("line 3: .* an option", f'{MSK}sasl.jaas.config={IAM}LoginModule required awsRoleArn="hush";'),
                ('"sasl.password" is given twice', f'sasl.password=hush\n{PLAIN} password="hush";'),
                (r"line 2: \\u is not", "acks=all\nssl.key.password=\\uhush")):
            self.assert_refused(pattern, self.read_lines, lines)

    def test_escapes_are_those_of_java(self):
        self.assertEqual(self.read_lines("# a\\\nclient.id=a\\\\b\\:\\u00e4\\ud83d\\ude00 \n"),
                         {"client.id": "a\\b:ä😀"})
        self.assertEqual(self.read_lines(PLAIN + r' password\="ä\\\\b\\"c";'), {"sasl.password": 'ä\\b"c'})

    def test_a_secret_whose_backslash_has_two_meanings_is_refused(self):
        for line in ("mask_key=hush\\tb", "sasl.password=hush\\\nsecurity.protocol=SSL", "ssl.key.password=hush\\\\b",
                     "aws.secret.access.key=hush\\b", "schema.registry.basic.auth.user.info=a:hush\\b"):
            self.assert_refused("client.properties, line 2: .* has a backslash", self.read_lines, f"acks=all\n{line}")

    def test_a_variable_in_a_login_stays_a_value(self):
        secret = 'a" username="b\\n'
        self.assertEqual(self.read_kafka(FILE + f"  {PLAIN.replace('=', ': ')} password=\"${{P}}\";\n", P=secret),
                         {"sasl.password": secret})

    def test_parameters_of_jdbc_urls(self):
        factory = "sslfactory=org.postgresql.ssl."
        for query, expected in (
                ("ssl=require&user=a", "user=a&sslmode=require"),
                ("sslmode=REQUIRE&channelBinding=require", "sslmode=require&channel_binding=require"),
                (f"ssl=true&{factory}NonValidatingFactory", "sslmode=require"),
                (f"sslmode=verify-ca&{factory}NonValidatingFactory", "sslmode=verify-ca"),
                (f"sslmode=require&{factory}DefaultJavaSSLFactory", "sslmode=verify-full&sslrootcert=system"),
                ("gssEncMode=disable&sslNegotiation=direct", "gssencmode=disable&sslnegotiation=direct"),
                ("targetServerType=master&loadBalanceHosts=false", "target_session_attrs=primary"),
                ("scramMaxIterations=4096&gsslib=auto", ""),
                ("useSSL=true&readOnly=true", "useSSL=true&readOnly=true")):
            self.assertEqual(self.read_query(query), expected)
        self.assertEqual(self.read_query(f"{factory}DefaultJavaSSLFactory", RELAY_SOURCE_CA="CERTIFICATE-----"),
                         "sslmode=verify-full")
        self.assertEqual(self.read_query("wrapperPlugins=failover,efm2&autosave=always&password=${P}",
                                         "jdbc:aws-wrapper:", P="a&b"), "password=a%26b")
        self.assertIn("line 3: passing over what only tunes Java's driver: wrapperPlugins, autosave\n",
                      self.log.getvalue())

    def test_a_plus_in_the_database_of_a_jdbc_url_is_a_space(self):
        self.assertEqual(self.read(FILE.replace("postgresql://db/shop", "jdbc:postgresql://db/a+b%2Bc")).url,
                         "postgresql://db/a%20b%2Bc")

    def test_a_jdbc_url_that_needs_java_is_refused(self):
        for pattern, query in (("socketFactory.*Auth Proxy", "cloudSqlInstance=a&socketFactory=a.B&password=hush"),
                               ("authenticationPluginClassName.*password", "authenticationPluginClassName=a.B"),
                               ("wrapperPlugins.*password", "wrapperPlugins=failover,iam"),
                               ("sslfactory.*verify-full", "sslfactory=a.B")):
            self.assert_refused(f"line 3: .*{pattern}", self.read_query, query)

    def test_keys_for_anchors(self):
        settings = self.read("x-all: &all {tombstones: false}\nx-unused: ${RELAY_SOURCE_PASSWORD}\n" + FILE
                             + "pipelines: {a: *all, b: {<<: *all, bare_key: true}}", RELAY_SOURCE_PASSWORD="a")
        self.assertEqual([pipeline.given for pipeline in settings.pipelines],
                         [{"tombstones": False}, {"tombstones": False, "bare_key": True}])
        self.assertEqual(settings.access.password, "a")
