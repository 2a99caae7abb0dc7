"""Logins at a domain controller."""

import json
import tempfile
import unittest
from pathlib import Path

import boto3
import urllib3
from dev_server import DevServer
from harness import HOST, PASSWORD, USER, WRONG_PASSWORD
from servers import DOMAIN, DUAL_HOST, Samba, silent_first_address
from waiting import wait_until

GROUPS = {name: f"CN={name},OU=teams,{DOMAIN}" for name in ("direct", "parent", "hidden")}
GROUPS["primary"] = f"CN=Domain Users,CN=Users,{DOMAIN}"


class ActiveDirectory(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.samba = samba = cls.enterClassContext(Samba(Path(cls.enterClassContext(tempfile.TemporaryDirectory()))))
        samba.tool("ou", "add", "OU=teams")
        for user in (USER, "alice", "bob"):
            samba.tool("user", "add", user, PASSWORD)
        for group, members in [("direct", "alice,bob"), ("parent", "direct"), ("hidden", "bob")]:
            samba.tool("group", "add", group, "--groupou=OU=teams")
            samba.tool("group", "addmembers", group, members)
        samba.tool("dsacl", "set", f"--objectdn={GROUPS['hidden']}", "--sddl=(D;;RP;;;DU)")

    def start(self, **changes: object) -> None:
        """Starts a server that has a role for each group."""
        settings = {"url": f"ldap://{HOST}", "insecure": "true", "user_base": DOMAIN, "bind_dn": f"{USER}@corp.test"}
        settings |= {
            "bind_password_file": self.samba.write("password", PASSWORD),
            "username_attribute": "sAMAccountName",
        }
        variables = {f"CAIRN_LDAP_{key.upper()}": value for key, value in (settings | changes).items()}
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cairn = self.enterContext(DevServer(home, variables=variables))
        session = boto3.Session(self.cairn.access_key, self.cairn.secret_key, region_name="us-east-1")
        iam = session.client("iam", endpoint_url=self.cairn.endpoint)
        for name, group in GROUPS.items():
            trust = {"Effect": "Allow", "Principal": {"Federated": "ldap"}, "Action": "sts:AssumeRoleWithLDAPIdentity"}
            trust["Condition"] = {"ForAnyValue:StringEqualsIgnoreCase": {"ldap:groups": group}}
            policy = json.dumps({"Version": "2012-10-17", "Statement": [trust]})
            iam.create_role(RoleName=name, AssumeRolePolicyDocument=policy)

    def admits(self, user: str, role: str) -> bool:
        form = {"Action": "AssumeRoleWithLDAPIdentity", "LDAPUsername": user, "LDAPPassword": PASSWORD}
        form["RoleArn"] = f"arn:aws:iam::000000000000:role/{role}"
        with urllib3.PoolManager() as pool:
            return pool.request("POST", self.cairn.endpoint, fields=form, encode_multipart=False).status == 200

    def assert_fails(self, user: str, reason: str) -> None:
        self.assertFalse(self.admits(user, "direct"))
        wait_until(
            lambda: reason in self.cairn.log(), "the log has the reason", timeout_seconds=10, details=self.cairn.log
        )

    def test_nested_and_primary_groups_count(self) -> None:
        for settings, expected in [
            ({}, ["direct", "parent", "primary"]),
            ({"url": f"ldap://{HOST}:3268"}, ["direct", "parent", "primary"]),
            ({"group_base": f"ou=teams,{DOMAIN}"}, ["direct", "parent"]),
        ]:
            with self.subTest(settings):
                self.start(**settings)
                self.assertEqual([role for role in GROUPS if self.admits("alice", role)], expected, self.cairn.log())

    def test_unreadable_group_fails_the_login(self) -> None:
        self.start()
        self.assert_fails("bob", "cannot read the group")

    def test_log_has_the_message_of_the_directory(self) -> None:
        self.start(bind_password_file=self.samba.write("wrong", WRONG_PASSWORD))
        self.assert_fails("alice", "data 52e")

    def test_self_signed_certificate_is_accepted(self) -> None:
        for scheme in ("ldap", "ldaps"):
            self.start(url=f"{scheme}://{HOST}", insecure=None, ca_file=self.samba.certificate)
            self.assertTrue(self.admits("alice", "direct"), self.cairn.log())

    def test_silent_address_is_passed_over(self) -> None:
        self.start(url=f"ldap://{DUAL_HOST}")
        with silent_first_address(389):
            self.assertTrue(self.admits("alice", "direct"), self.cairn.log())
