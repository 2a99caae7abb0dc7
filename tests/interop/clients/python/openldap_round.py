"""Logins of minio-py with the passwords of OpenLDAP.

The arguments are the root of the unpacked slapd package, and a certificate that Cairn does not trust.
"""

import io
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import urllib3
from bucket import ACCESS_KEY, BUCKET, ENDPOINT, REGION, SECRET_KEY, s3
from federation import allow, assert_not_logged, create_role, error_of
from minio import Minio
from minio.credentials import AssumeRoleProvider, LdapIdentityProvider
from waiting import wait_until

PACKAGE, UNTRUSTED = map(Path, sys.argv[1:])
URL, ADMIN = os.environ["CAIRN_LDAP_URL"], os.environ["CAIRN_LDAP_BIND_DN"]
ADMIN_PASSWORD = Path(os.environ["CAIRN_LDAP_BIND_PASSWORD_FILE"]).read_text()
PASSWORD = "correct horse+&=%"


def as_admin(program: str, ldif: str = "") -> bool:
    start_tls = ["-ZZ"] if URL.startswith("ldap:") else []
    command = [program, "-x", "-H", URL, *start_tls, "-D", ADMIN, "-w", ADMIN_PASSWORD]
    return subprocess.run(command, input=ldif, text=True, check=False).returncode == 0


@contextmanager
def slapd(certificate: Path):
    """Runs a directory that requires TLS and, like Active Directory, accepts a bind with an empty password."""
    Path("slapd.conf").write_text(f"""
include {PACKAGE}/etc/ldap/schema/core.schema
modulepath {PACKAGE}/usr/lib/ldap
moduleload back_mdb
moduleload memberof
TLSCertificateFile {certificate}
TLSCertificateKeyFile {certificate.with_name("key.pem")}
security tls=1
allow bind_anon_dn
database mdb
directory {Path.cwd()}
suffix o=test
rootdn {ADMIN}
rootpw {ADMIN_PASSWORD}
access to * by * auth
{"" if "CAIRN_LDAP_GROUP_BASE" in os.environ else "overlay memberof"}
""")
    os.environ["LDAPTLS_CACERT"] = str(certificate)
    command = ["setpriv", "--pdeathsig", "KILL", PACKAGE / "usr/sbin/slapd", "-d", "0", "-f", "slapd.conf", "-h", URL]
    libraries = next(PACKAGE.glob("usr/lib/*/libslapi*")).parent
    with subprocess.Popen(command, env=os.environ | {"LD_LIBRARY_PATH": str(libraries)}) as process:
        try:
            wait_until(lambda: as_admin("ldapwhoami"), "slapd is ready", timeout_seconds=30, interval_seconds=0.2)
            yield
        finally:
            process.terminate()


def dn(name: str) -> str:
    """Returns a DN with characters that a filter must escape."""
    return f"cn={name} (*),o=test"


def add_user(name: str, uid: str = "") -> None:
    attributes = f"objectClass: person\nobjectClass: uidObject\nsn: x\nuid: {uid or name}\nuserPassword: {PASSWORD}"
    assert as_admin("ldapadd", f"dn: {dn(name)}\n{attributes}\n")


def add_group_with_role(name: str, members: list[str], action: str, keys: str) -> str:
    lines = "".join(f"member: {dn(member)}\n" for member in members)
    assert as_admin("ldapadd", f"dn: cn={name},o=test\nobjectClass: groupOfNames\n{lines}")
    condition = {"ForAnyValue:StringEqualsIgnoreCase": {"ldap:groups": f"cn={name},o=test"}}
    trust = allow(Principal={"Federated": "ldap"}, Action="sts:AssumeRoleWithLDAPIdentity", Condition=condition)
    return create_role(name, trust, allow(Action=action, Resource=f"arn:aws:s3:::{BUCKET}/{keys}"))


def client(provider) -> Minio:
    provider.retrieve()
    return Minio(ENDPOINT.removeprefix("http://"), credentials=provider, secure=False, region=REGION)


def login(name: str, **options) -> Minio:
    return client(LdapIdentityProvider(ENDPOINT, name, PASSWORD, **options))


def post(name: str, password: str = PASSWORD, **more: str) -> list[str | None]:
    """Logs in with a form, as minio-go does. Returns the error's code and message, and the session's ARN."""
    form = {"Action": "AssumeRoleWithLDAPIdentity", "LDAPUsername": name, "LDAPPassword": password} | more
    response = urllib3.PoolManager().request("POST", ENDPOINT, fields=form, encode_multipart=False)
    return [ElementTree.fromstring(response.data).findtext(f".//{{*}}{tag}") for tag in ("Code", "Message", "Arn")]


def put(session: Minio, key: str = "alice/file") -> str | None:
    return error_of(session.put_object, BUCKET, key, io.BytesIO(b"42"), 2)


def get(session: Minio) -> str | None:
    return error_of(lambda: session.get_object(BUCKET, "alice/file").read())


def check_failed_logins() -> None:
    wrong = post("alice", "wrong")
    assert wrong[0] == "AccessDenied", wrong
    assert post("alice", "") == wrong
    for name in ["nobody", "twin", "", "*", "ali*", " alice", "alice)(sn=x", "alice\0"]:
        assert post(name) == wrong, name
    for name in ["dave", "unknown"]:
        with ThreadPoolExecutor(12) as pool:
            assert list(pool.map(post, [name] * 12, ["wrong"] * 12)).count(wrong) == 5
        assert post(name.upper())[0] == "Throttling"


s3.create_bucket(Bucket=BUCKET)
with slapd(Path(os.environ["CAIRN_LDAP_CA_FILE"])):
    assert as_admin("ldapadd", "dn: o=test\nobjectClass: organization\n")
    for user in ["alice", "bob", "carol", "dave", "erin", "twin"]:
        add_user(user)
    add_user("other", uid="twin")
    writers = add_group_with_role("writers", ["alice"], "s3:*", "${ldap:username}/*")
    readers = add_group_with_role("readers", ["alice", "bob", "carol", "dave", "twin", "other"], "s3:GetObject", "*")

    alice, bob, carol = login("ALICE"), login("bob"), login("carol")
    assert (put(alice), put(alice, "bob/file")) == (None, "AccessDenied")
    reading = allow(Action="s3:GetObject", Resource="*")
    root_keys = {"access_key": ACCESS_KEY, "secret_key": SECRET_KEY}
    narrowed_root = client(AssumeRoleProvider(sts_endpoint=ENDPOINT, **root_keys, policy=reading))
    for reader in [bob, carol, login("alice", policy=reading), narrowed_root]:
        assert (get(reader), put(reader)) == (None, "AccessDenied")
    assert post("alice", RoleArn=readers)[2].endswith(":assumed-role/readers/alice")
    assert post("bob", RoleArn=writers)[0] == post("erin")[0] == "AccessDenied"

    assert as_admin("ldapmodify", f"dn: {dn('bob')}\nchangetype: modify\nadd: description\ndescription: disabled\n")
    assert as_admin("ldapdelete", dn("carol") + "\n")
    add_user("carol")
    wait_until(lambda: get(bob) == get(carol) == "InvalidToken", "their sessions have ended", timeout_seconds=10)
    check_failed_logins()
    assert post("alice")[0] is None

assert post("alice")[0] == "IDPCommunicationError"
with slapd(UNTRUSTED):
    assert post("alice")[0] == "IDPCommunicationError"
assert (get(alice), get(bob)) == (None, "InvalidToken")
assert_not_logged("horse", ADMIN_PASSWORD, "carol")
