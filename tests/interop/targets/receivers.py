"""The real server of each type of target, and an independent client that reads its messages."""

import asyncio
import contextlib
import json
import logging
import os
import socket
import ssl
import sys
from pathlib import Path

import kafka
import nats
import pika
from harness import HOST, PASSWORD, USER, Command, Mistakes, Receiver, Settings, aws_client, tls_context
from kafka.partitioner import murmur2
from programs import conda, kafka_class_path, mosquitto, nats_server

# The NATS client causes a warning at the end of each TLS connection.
logging.getLogger("asyncio").setLevel(logging.ERROR)


class HttpReceiver(Receiver):
    def configure(self) -> Command:
        self.environment |= {"PYTHONPATH": os.pathsep.join(sys.path), "AWS_EC2_METADATA_DISABLED": "true"}
        program = Path(__file__).with_name("http_servers.py")
        return [sys.executable, "-B", program, type(self).__name__.lower(), str(self.port), str(self.tls_port)]


class Webhook(HttpReceiver):
    secret_setting, login_error = "token_file", "401"

    def prepare(self) -> None:
        (self.directory / "requests").touch()
        socket.create_connection((HOST, self.port)).close()

    def settings(self) -> Settings:
        url = f"https://{HOST}:{self.tls_port}/events"
        return {"type": "webhook", "url": url, "token_file": self.login["password_file"]}

    def variants(self) -> dict[str, Settings]:
        basic = self.plain(f"http://{HOST}:{self.port}/events") | self.login | {"token_file": None}
        return {"plain": basic, "batches": {"batch_size": 7}}

    def mistakes(self) -> Mistakes:
        return super().mistakes() | {"redirect": ({"url": f"https://{HOST}:{self.tls_port}/moved"}, "307")}

    def messages(self) -> list[bytes]:
        return (self.directory / "requests").read_bytes().split(b"\n")[:-1]


class Sqs(HttpReceiver):
    is_durable = False
    secret_setting, login_error = "secret_key_file", "SignatureDoesNotMatch"

    def prepare(self) -> None:
        self.access_key, secret_key = ((self.directory / name).read_text() for name in ("access-key", "secret-key"))
        self.client = aws_client("sqs", self.port, self.access_key, secret_key)
        self.client.create_queue(QueueName="events")
        self.client.create_queue(QueueName="events.fifo", Attributes={"FifoQueue": "true"})

    def url(self, queue: str) -> str:
        return f"http://{HOST}:{self.port}/123456789012/{queue}"

    def settings(self) -> Settings:
        keys = {"access_key": self.access_key, "secret_key_file": self.directory / "secret-key"}
        return {"type": "sqs", "url": f"https://{HOST}:{self.tls_port}/123456789012/events.fifo"} | keys

    def variants(self) -> dict[str, Settings]:
        return {"standard": self.plain(self.url("events"))}

    def mistakes(self) -> Mistakes:
        return super().mistakes() | {"no-queue": (self.plain(self.url("missing")), "NonExistentQueue")}

    def messages(self) -> list[str | bytes]:
        for url in map(self.url, ("events", "events.fifo")):
            while batch := self.client.receive_message(QueueUrl=url, MaxNumberOfMessages=10).get("Messages"):
                self.consumed += [message["Body"] for message in batch]
                entries = [{"Id": one["MessageId"], "ReceiptHandle": one["ReceiptHandle"]} for one in batch]
                self.client.delete_message_batch(QueueUrl=url, Entries=entries)
        return self.consumed


class Kafka(Receiver):
    login_error = "SaslAuthenticationFailed"
    PARTITIONS = 3

    def configure(self) -> Command:
        controller = f"{HOST}:{self.other_ports[0]}"
        module = "sasl.jaas.config=org.apache.kafka.common.security"
        config = f"""
            process.roles=broker,controller
            node.id=1
            controller.quorum.voters=1@{controller}
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://{HOST}:{self.port},TLS://{HOST}:{self.tls_port},CONTROLLER://{controller}
            listener.security.protocol.map=PLAINTEXT:PLAINTEXT,TLS:SASL_SSL,CONTROLLER:PLAINTEXT
            log.dirs=kafka
            log.cleaner.dedupe.buffer.size=2000000
            num.partitions={self.PARTITIONS}
            ssl.keystore.type=PEM
            ssl.keystore.location={self.write("peer.pem", self.key.read_text() + self.certificate.read_text())}
            ssl.truststore.type=PEM
            ssl.truststore.location={self.ca}
            sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
            listener.name.tls.ssl.client.auth=required
            listener.name.tls.plain.{module}.plain.PlainLoginModule required user_{USER}="{PASSWORD}";
            listener.name.tls.scram-sha-256.{module}.scram.ScramLoginModule required;
            listener.name.tls.scram-sha-512.{module}.scram.ScramLoginModule required;
            """
        path = self.write("kafka.properties", config)
        java = ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", kafka_class_path()]
        users = [f"--add-scram=SCRAM-SHA-{bits}=[name={USER},password={PASSWORD}]" for bits in (256, 512)]
        self.run(*java, "kafka.tools.StorageTool", "format", "-t", "Y2Fpcm4tdGFyZ2V0cy0wMQ", "-c", path, *users)
        return [*java, "kafka.Kafka", path]

    def set_quota(self, bytes_per_second: int) -> None:
        command = ["java", "-cp", kafka_class_path(), "kafka.admin.ConfigCommand", "--alter", "--client=cairn"]
        quota = f"--add-config=producer_byte_rate={bytes_per_second}"
        self.run(*command, f"--bootstrap-server={HOST}:{self.port}", quota)

    def prepare(self) -> None:
        socket.create_connection((HOST, self.port)).close()
        # The first request for the topic creates it.
        self.messages()

    def settings(self) -> Settings:
        return {"type": "kafka", "url": f"kafka+tls://{HOST}:{self.tls_port}", "topic": "events"} | self.login

    def variants(self) -> dict[str, Settings]:
        scram = {name: {"sasl_mechanism": name} for name in ("scram-sha-256", "scram-sha-512")}
        return scram | {"plain": self.plain(f"kafka://{HOST}:{self.port}") | dict.fromkeys(self.login)}

    def mistakes(self) -> Mistakes:
        return super().mistakes() | {"no-topic": ({"topic": "missing"}, "does not exist")}

    def messages(self) -> list[bytes]:
        consumer = kafka.KafkaConsumer(bootstrap_servers=f"{HOST}:{self.port}", auto_offset_reset="earliest")
        with contextlib.closing(consumer):
            partitions = [kafka.TopicPartition("events", number) for number in range(self.PARTITIONS)]
            consumer.assign(partitions)
            records = [next(consumer) for _ in range(sum(consumer.end_offsets(partitions).values()))]
        for record in records:
            assert not record.key or record.partition == (murmur2(record.key) & 0x7FFFFFFF) % self.PARTITIONS
        return [record.value for record in records]


class Nats(Receiver):
    login_error = "authorization violation"

    def configure(self) -> Command:
        options = [f"--addr={HOST}", f"--port={self.tls_port}", "--jetstream", "--store_dir=nats"]
        tls = ["--tlsverify", f"--tlscacert={self.ca}", f"--tlscert={self.certificate}", f"--tlskey={self.key}"]
        return [nats_server(), *options, *tls, f"--user={USER}", f"--pass={PASSWORD}"]

    def prepare(self) -> None:
        socket.create_connection((HOST, self.tls_port)).close()
        self.messages()

    def settings(self) -> Settings:
        return {"type": "nats", "url": f"tls://{HOST}:{self.tls_port}", "subject": "s3.events"} | self.login

    def variants(self) -> dict[str, Settings]:
        # The certificate is not valid for the first address.
        return {"failover": {"url": [f"tls://{host}:{self.tls_port}" for host in ("localhost", HOST)]}}

    def mistakes(self) -> Mistakes:
        return super().mistakes() | {
            "no-stream": ({"subject": "missing"}, "no stream"),
            "no-tls": (self.plain(f"nats://{HOST}:{self.tls_port}"), "UnknownIssuer"),
        }

    def messages(self) -> list[bytes]:
        async def read() -> list[bytes]:
            tls = tls_context(self.directory, ssl.Purpose.SERVER_AUTH)
            async with await nats.connect(self.settings()["url"], tls=tls, user=USER, password=PASSWORD) as client:
                streams = client.jetstream()
                stream = await streams.add_stream(name="events", subjects=["s3.events"])
                return [(await streams.get_msg("events", n + 1)).data for n in range(stream.state.last_seq)]

        return asyncio.run(read())


class Amqp(Receiver):
    login_error = "ACCESS.REFUSED"

    def configure(self) -> Command:
        config = f"""
            listeners.tcp.1 = {HOST}:{self.port}
            listeners.ssl.1 = {HOST}:{self.tls_port}
            distribution.listener.interface = {HOST}
            ssl_options.cacertfile = {self.ca}
            ssl_options.certfile = {self.certificate}
            ssl_options.keyfile = {self.key}
            ssl_options.verify = verify_peer
            ssl_options.fail_if_no_peer_cert = true
            ssl_cert_login_from = common_name
            auth_mechanisms.1 = PLAIN
            auth_mechanisms.2 = EXTERNAL
            default_user = {USER}
            default_pass = {PASSWORD}
            default_vhost = s3
            """
        self.environment |= {
            "PATH": f"{conda('epmd').parent}:{os.environ['PATH']}",
            "ERL_EPMD_ADDRESS": HOST,
            "ERL_EPMD_PORT": str(self.other_ports[0]),
            "ERL_FLAGS": "-start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
            "RABBITMQ_DIST_PORT": str(self.other_ports[1]),
            "RABBITMQ_NODENAME": "rabbit@localhost",
            "RABBITMQ_CONFIG_FILE": str(self.write("rabbitmq.conf", config)),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(self.write("plugins", "[rabbitmq_auth_mechanism_ssl].")),
            "RABBITMQ_MNESIA_BASE": str(self.directory / "rabbitmq"),
            "RABBITMQ_LOG_BASE": str(self.directory),
        }
        # Erlang would start its port mapper as a daemon that outlives the test.
        return ["sh", "-c", "setpriv --pdeathsig KILL epmd & exec rabbitmq-server"]

    def connect(self) -> pika.BlockingConnection:
        return pika.BlockingConnection(pika.URLParameters(f"amqp://{USER}:{PASSWORD}@{HOST}:{self.port}/s3"))

    def prepare(self) -> None:
        with self.connect() as connection:
            channel = connection.channel()
            channel.queue_declare("events", durable=True, arguments={"x-queue-type": "quorum"})
            channel.queue_bind("events", "amq.topic", "s3.*")
            channel.queue_declare("full", durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})

    def settings(self) -> Settings:
        return {"type": "amqp", "url": f"amqps://{HOST}:{self.tls_port}/s3", "routing_key": "events"} | self.login

    def variants(self) -> dict[str, Settings]:
        plain = self.plain(f"amqp://{HOST}:{self.port}/s3") | {"exchange": "amq.topic", "routing_key": "s3.events"}
        return {"plain": plain, "certificate-only": dict.fromkeys(self.login)}

    def mistakes(self) -> Mistakes:
        return super().mistakes() | {
            "no-queue": ({"routing_key": "missing"}, "no queue"),
            "no-exchange": ({"exchange": "missing"}, "no exchange"),
            "full-queue": ({"routing_key": "full"}, "rejected"),
        }

    def messages(self) -> list[str | bytes]:
        with self.connect() as connection:
            channel = connection.channel()
            while body := channel.basic_get("events", auto_ack=True)[2]:
                self.consumed.append(body)
        return self.consumed


class Mqtt(Receiver):
    is_durable = False
    login_error = "NotAuthorized"

    def configure(self) -> Command:
        self.run(conda("mosquitto_passwd"), "-b", "-c", "users", USER, PASSWORD)
        # The saved state has the subscription of the reader. Without `user`, root would change to another user.
        config = f"""
            user root
            password_file users
            persistence true
            autosave_interval 1
            listener {self.port} {HOST}
            listener {self.tls_port} {HOST}
            cafile {self.ca}
            certfile {self.certificate}
            keyfile {self.key}
            require_certificate true
            """
        return [mosquitto(), "-c", self.write("mosquitto.conf", config)]

    def prepare(self) -> None:
        self.messages()
        assert b"s3/events" in (self.directory / "mosquitto.db").read_bytes()

    def settings(self) -> Settings:
        return {"type": "mqtt", "url": f"mqtts://{HOST}:{self.tls_port}", "topic": "s3/events"} | self.login

    def variants(self) -> dict[str, Settings]:
        return {"plain": self.plain(f"mqtt://{HOST}:{self.port}")}

    def messages(self) -> list[str | bytes]:
        session = ["-L", f"mqtt://{USER}:{PASSWORD}@{HOST}:{self.port}/s3/events", "-c", "-i", "reader", "-q", "1"]
        self.consumed += self.run(conda("mosquitto_sub"), *session, "-W", "1", exit_code=27).splitlines()
        return self.consumed


class Redis(Receiver):
    login_error = "WRONGPASS"

    def configure(self) -> Command:
        config = f"""
            bind {HOST}
            port {self.port}
            tls-port {self.tls_port}
            tls-ca-cert-file {self.ca}
            tls-cert-file {self.certificate}
            tls-key-file {self.key}
            appendonly yes
            appendfsync always
            requirepass {PASSWORD}
            user {USER} on >{PASSWORD} ~* +select +multi +exec +xadd
            """
        return [conda("redis-server"), self.write("redis.conf", config)]

    def call(self, *command: str):
        url = f"redis://default:{PASSWORD}@{HOST}:{self.port}/2"
        return json.loads(self.run(conda("redis-cli"), "-e", "--json", "-u", url, *command))

    def prepare(self) -> None:
        self.call("SET", "text", "no stream")

    def settings(self) -> Settings:
        return {"type": "redis", "url": f"rediss://{HOST}:{self.tls_port}/2", "stream": "events"} | self.login

    def variants(self) -> dict[str, Settings]:
        return {"plain": self.plain(f"redis://{HOST}:{self.port}/2") | {"username": None}}

    def mistakes(self) -> Mistakes:
        return super().mistakes() | {"no-stream": ({"stream": "text"}, "WRONGTYPE")}

    def messages(self) -> list[str]:
        return [fields[fields.index("event") + 1] for _, fields in self.call("XRANGE", "events", "-", "+")]


class Postgresql(Receiver):
    login_error = "password authentication failed"

    def configure(self) -> Command:
        # The server does not run as root.
        as_user = ["unshare", "--map-user=nobody"] if os.getuid() == 0 else []
        self.run(*as_user, conda("initdb"), "--no-sync", "-U", USER, "--pwfile=password", "postgresql")
        rules = "hostssl all all all scram-sha-256 clientcert=verify-full\nhostnossl all all all scram-sha-256\n"
        self.write("postgresql/pg_hba.conf", rules)
        # With these settings, a crash loses recent rows unless the session switches to synchronous commits.
        options = ["--synchronous_commit=off", "--wal_writer_delay=10s", "--dynamic_shared_memory_type=mmap"]
        tls = ["-l", f"--ssl_ca_file={self.ca}", f"--ssl_cert_file={self.certificate}", f"--ssl_key_file={self.key}"]
        address = ["-h", HOST, "-p", str(self.port), "-k", ""]
        return [*as_user, conda("postgres"), "-D", "postgresql", *address, *options, *tls]

    def query(self, statement: str) -> str:
        url = f"postgresql://{USER}:{PASSWORD}@{HOST}:{self.port}/postgres?sslmode=disable"
        return self.run(conda("psql"), "-Atc", statement, url)

    def prepare(self) -> None:
        self.query("SELECT 1")

    def settings(self) -> Settings:
        url = f"postgresql://{HOST}:{self.port}/postgres"
        return {"type": "postgresql", "url": url, "table": "events"} | self.login

    def variants(self) -> dict[str, Settings]:
        return {"plain": self.plain(f"{self.settings()['url']}?sslmode=disable") | {"table": "public.events"}}

    def mistakes(self) -> Mistakes:
        return super().mistakes() | {"no-schema": ({"table": "missing.events"}, "does not exist")}

    def messages(self) -> list[str]:
        if not self.query("SELECT to_regclass('events')").strip():
            return []
        return self.query("SELECT event_data FROM events ORDER BY id").splitlines()
