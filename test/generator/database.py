"""Sessions of PostgreSQL, by libpq. The server is the one that PGHOST and PGPORT name, unless a port is given."""
import ctypes
import os
from ctypes import c_char_p, c_int, c_void_p

libpq = ctypes.CDLL("libpq.so.5")
NoticeReceiver = ctypes.CFUNCTYPE(None, c_void_p, c_void_p)
for function, result, *arguments in (
        ("PQconnectdb", c_void_p, c_char_p), ("PQstatus", c_int, c_void_p), ("PQfinish", None, c_void_p),
        ("PQerrorMessage", c_char_p, c_void_p), ("PQtransactionStatus", c_int, c_void_p),
        ("PQserverVersion", c_int, c_void_p), ("PQsetNoticeReceiver", c_void_p, c_void_p, NoticeReceiver, c_void_p),
        ("PQexec", c_void_p, c_void_p, c_char_p), ("PQgetResult", c_void_p, c_void_p), ("PQclear", None, c_void_p),
        ("PQputCopyData", c_int, c_void_p, c_char_p, c_int), ("PQputCopyEnd", c_int, c_void_p, c_char_p),
        ("PQresultStatus", c_int, c_void_p), ("PQresultErrorField", c_char_p, c_void_p, c_int),
        ("PQntuples", c_int, c_void_p), ("PQnfields", c_int, c_void_p),
        ("PQgetisnull", c_int, c_void_p, c_int, c_int), ("PQgetvalue", c_char_p, c_void_p, c_int, c_int)):
    getattr(libpq, function).restype = result
    getattr(libpq, function).argtypes = arguments

COMMAND_OK, TUPLES_OK, COPY_IN = 1, 2, 4
IN_TRANSACTION, IN_FAILED_TRANSACTION = 2, 3
CONNECTION_FAILURE = "08006"
SETTINGS = "-c timezone=UTC -c datestyle=ISO -c client_min_messages=warning -c statement_timeout=300s"


class SqlError(Exception):
    def __init__(self, sqlstate, message):
        super().__init__(f"{sqlstate}: {message}")
        self.sqlstate = sqlstate


def literal(text):
    return "'" + text.replace("'", "''") + "'"


def identifier(name):
    plain = name.isascii() and name.replace("_", "").isalnum() and name.islower() and not name[0].isdigit()
    return name if plain and name != "order" else '"' + name.replace('"', '""') + '"'


def error_field(result, code):
    return (libpq.PQresultErrorField(result, ord(code)) or b"").decode(errors="replace")


class Session:
    def __init__(self, database, port=None):
        self.connection = libpq.PQconnectdb(
            f"dbname={database} port={port or os.environ['PGPORT']} client_encoding=UTF8 options='{SETTINGS}'".encode())
        if libpq.PQstatus(self.connection) != 0:
            message = libpq.PQerrorMessage(self.connection).decode()
            self.close()
            raise SqlError(CONNECTION_FAILURE, message)
        self.version = libpq.PQserverVersion(self.connection) // 10000
        self.warnings = []  # those of the last statement
        self.settings = {}
        self.receiver = NoticeReceiver(lambda _, notice: self.warnings.append(error_field(notice, "M")))
        libpq.PQsetNoticeReceiver(self.connection, self.receiver, None)

    def close(self):
        libpq.PQfinish(self.connection)
        self.connection = None

    def in_transaction(self):
        return libpq.PQtransactionStatus(self.connection) in (IN_TRANSACTION, IN_FAILED_TRANSACTION)

    def has_failed(self):
        return libpq.PQtransactionStatus(self.connection) == IN_FAILED_TRANSACTION

    def set(self, name, value):
        """Changes a setting, outside of a transaction."""
        if self.settings.get(name) != value:
            self.query(f"SET {name} = {value}")
            self.settings[name] = value

    def query(self, sql):
        """Returns the rows as lists of texts. COPY FROM STDIN has its data in the following lines, as for psql."""
        sql, _, data = sql.partition(";\n") if sql.startswith("COPY") else (sql, "", "")
        self.warnings = []
        result = libpq.PQexec(self.connection, sql.encode())
        if libpq.PQresultStatus(result) == COPY_IN:
            libpq.PQclear(result)
            data = data.removesuffix("\\.").encode()
            libpq.PQputCopyData(self.connection, data, len(data))
            libpq.PQputCopyEnd(self.connection, None)
            result = libpq.PQgetResult(self.connection)
            libpq.PQclear(libpq.PQgetResult(self.connection))
        try:
            if libpq.PQresultStatus(result) not in (COMMAND_OK, TUPLES_OK):
                raise SqlError(error_field(result, "C") or CONNECTION_FAILURE,
                               error_field(result, "M") or libpq.PQerrorMessage(self.connection).decode())
            fields = range(libpq.PQnfields(result))
            return [[None if libpq.PQgetisnull(result, row, field) else libpq.PQgetvalue(result, row, field).decode()
                     for field in fields] for row in range(libpq.PQntuples(result))]
        finally:
            libpq.PQclear(result)

    def value(self, sql):
        return self.query(sql)[0][0]
