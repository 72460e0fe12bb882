"""Makes a server of the benchmark distant."""
import queue
import socket
import threading
import time


class Proxy:
    """The way from one port of 127.0.0.1 to another. It takes half of round_trip_s in each direction.

    It counts the connections, and the packets of clients that begin with a statement for PostgreSQL.
    """

    def __init__(self, port, server_port, round_trip_s=0):
        self.port, self.server_port, self.round_trip_s = port, server_port, round_trip_s
        self.connections = self.statements = 0
        self.address = f"127.0.0.1:{port}"
        self.listener = socket.create_server(("127.0.0.1", port))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            server = socket.create_connection(("127.0.0.1", self.server_port))
            self.connections += 1
            for source, target in ((client, server), (server, client)):
                source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                late = queue.SimpleQueue()
                threading.Thread(target=self.read, args=(source, late, source is client), daemon=True).start()
                threading.Thread(target=self.write, args=(target, late), daemon=True).start()

    def read(self, source, late, is_client):
        received = True
        while received:
            try:
                received = source.recv(1 << 16)
            except OSError:
                received = b""
            self.statements += is_client and received.startswith((b"Q", b"P"))
            late.put((time.monotonic() + self.round_trip_s / 2, received))

    @staticmethod
    def write(target, late):
        while True:
            due, received = late.get()
            time.sleep(max(0, due - time.monotonic()))
            try:
                if not received:
                    target.shutdown(socket.SHUT_RDWR)
                    return
                target.sendall(received)
            except OSError:
                return
