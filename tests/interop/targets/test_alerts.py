"""Alerts from a real Cairn to a real mail server, Alertmanager and ntfy: `make targets-test ARGS='-k Alerts'`."""

import contextlib
import json
import subprocess
import tempfile
import unittest
from collections.abc import Iterator
from email.message import EmailMessage
from pathlib import Path

from alert_receivers import Alertmanager, Exim, Ntfy
from dev_server import DevServer
from harness import HOST, PASSWORD, USER, WRONG_PASSWORD
from waiting import wait_until
from wrong_clock import WrongClock

NO_LOGIN = {"SMTP_USER": None, "SMTP_PASSWORD_FILE": None}


def admin(cairn: DevServer, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [cairn.binary, "admin", *arguments]
    return subprocess.run(command, env=cairn.environment(), capture_output=True, text=True, timeout=120, check=False)


class Alerts(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.scratch = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="alerts-")))
        cls.exim = cls.enterClassContext(Exim(cls.scratch))
        cls.alertmanager = cls.enterClassContext(Alertmanager(cls.scratch))
        cls.ntfy = cls.enterClassContext(Ntfy(cls.scratch))

    @contextlib.contextmanager
    def serve(self, name: str, disks: int = 1, ahead_seconds: int = 0, **changes: object) -> Iterator[DevServer]:
        """Runs the store `name`, which sends mail with STARTTLS and a password, unless `changes` replace that."""
        settings = {
            "NAME": name,
            "SMTP_URL": f"smtp://{HOST}:{self.exim.port}",
            "SMTP_USER": USER,
            "SMTP_PASSWORD_FILE": self.exim.password_file,
            "MAIL_TO": "ops@mail.test",
            "CA_FILE": self.exim.ca,
            "SEVERITY": "problem",
        }
        home = self.scratch / "stores" / name
        variables = {f"CAIRN_ALERTS_{key}": value for key, value in (settings | changes).items()} | {"HOME": home}
        if ahead_seconds:
            clock = WrongClock(self.scratch / f"{name}.clock")
            clock.set(ahead_seconds)
            variables |= clock.variables()
        with DevServer(home, disks=disks, variables=variables, subcommand="serve") as cairn:
            yield cairn
            shown = cairn.log() + admin(cairn, "status", "--json").stdout
            self.assertNotRegex(shown, f"{PASSWORD}|{WRONG_PASSWORD}")

    def wait_for_mail(self, cairn: DevServer, subject: str = "", timeout_seconds: float = 120) -> EmailMessage:
        def find() -> EmailMessage | None:
            mails = self.exim.mails(str(cairn.variables["CAIRN_ALERTS_NAME"]))
            return next((mail for mail in mails if subject in mail["Subject"]), None)

        options = {"timeout_seconds": timeout_seconds, "interval_seconds": 0.5, "details": cairn.log}
        return wait_until(find, f"the mail {subject!r} arrives", **options)

    def test_mail_arrives_with_each_kind_of_protection(self) -> None:
        for name, changes, protocol in [
            ("Büro im Keller, zweites Regal", {}, "esmtpsa"),
            ("tls", {"SMTP_URL": f"smtps://{HOST}:{self.exim.tls_port}"}, "esmtpsa"),
            ("plain", {"SMTP_URL": f"smtp+plain://{HOST}:{self.exim.plain_port}"} | NO_LOGIN, "esmtp"),
        ]:
            with self.subTest(name), self.serve(name, **changes) as cairn:
                result = admin(cairn, "alerts", "test")
                self.assertEqual(result.returncode, 0, result)
                mail = self.wait_for_mail(cairn)
                self.assertRegex(mail["Received"], rf"with {protocol}\s")
                self.assertRegex(mail["Received"], r"helo=[-\w]+\.\w")
                self.assertIn(f"Sent by Cairn ({name})", mail.get_content())

    def test_mistakes_are_explained(self) -> None:
        wrong_password = {"SMTP_PASSWORD_FILE": None, "SMTP_PASSWORD": WRONG_PASSWORD}
        for name, changes, reason in [
            ("password", wrong_password, r"rejected the login \(535 .*check alerts.smtp_user"),
            ("no-login", NO_LOGIN, r"authentication required.*needs alerts.smtp_user"),
            ("ca", {"CA_FILE": self.scratch / "other-ca.crt"}, r"UnknownIssuer.*alerts.ca_file"),
            ("no-tls", {"SMTP_URL": f"smtp://{HOST}:{self.exim.plain_port}"}, "does not offer STARTTLS"),
            ("scheme", {"SMTP_URL": f"smtps://{HOST}:{self.exim.port}"}, "the right scheme"),
        ]:
            with self.subTest(name), self.serve(name, **changes) as cairn:
                result = admin(cairn, "alerts", "test")
                self.assertEqual(result.returncode, 2, result)
                self.assertRegex(result.stdout, reason)
                self.assertEqual(self.exim.mails(name), [])

    def test_rejected_recipient_is_named_and_the_other_gets_the_mail(self) -> None:
        with self.serve("recipients", MAIL_TO="gone@mail.test, ops@mail.test") as cairn:
            result = admin(cairn, "alerts", "test")
            self.assertEqual(result.returncode, 2, result)
            self.assertRegex(result.stdout, r"only 1 of 2 recipients.*gone@mail.test \(550 no such user\)")
            self.assertEqual(self.wait_for_mail(cairn)["Envelope-To"], "ops@mail.test")

    def test_alertmanager_takes_the_test_at_its_base_url_from_a_clock_that_is_behind(self) -> None:
        url = self.alertmanager.url.removesuffix("/api/v2/alerts")
        # At that time, the certificate of the mail server is not valid yet.
        settings = NO_LOGIN | {"SMTP_URL": None, "MAIL_TO": None}
        settings |= {"WEBHOOKS_MAIN_URL": url, "WEBHOOKS_MAIN_FORMAT": "alertmanager"}
        with self.serve("base", ahead_seconds=-3600, **settings) as cairn:
            self.assertEqual(admin(cairn, "alerts", "test").returncode, 0)
            self.assertEqual([one["labels"]["alertname"] for one in self.alertmanager.firing("base")], ["CairnTest"])

    def test_ntfy_needs_the_token_and_decodes_the_title(self) -> None:
        name = "Küche 😀 =?UTF-8?B?QQ==?= und Keller"
        settings = {"WEBHOOKS_PHONE_TOKEN": Ntfy.TOKEN}
        for webhook in ("PHONE", "STRANGER"):
            settings |= {f"WEBHOOKS_{webhook}_URL": self.ntfy.url("hush"), f"WEBHOOKS_{webhook}_FORMAT": "ntfy"}
        with self.serve(name, **settings) as cairn:
            result = admin(cairn, "alerts", "test")
            self.assertRegex(result.stdout, "webhook stranger: FAILED: .*403 Forbidden: check the token")
            self.assertNotRegex(result.stdout + cairn.log(), f"hush|{Ntfy.TOKEN}")
            (message,) = self.ntfy.messages("hush")
            self.assertEqual(message["title"], f"[Cairn {name}] Test of alerts")
            self.assertEqual(
                message["message"].splitlines()[0], self.wait_for_mail(cairn).get_content().splitlines()[0]
            )

    def test_pulled_disk_is_reported_and_so_is_its_return_by_a_clock_that_is_ahead(self) -> None:
        with self.serve("pulled", disks=4, ahead_seconds=600, WEBHOOKS_MAIN_URL=self.alertmanager.url) as cairn:
            disk = cairn.home / "disk-4"
            away = disk.rename(cairn.home / "away")
            mail = self.wait_for_mail(cairn, "Problem")
            self.assertIn(str(disk), mail["Subject"])
            self.assertRegex(mail.get_content(), rf"(?s)UTC.*Consequence: .*What to do: .*disk replace {disk}")
            firing = wait_until(lambda: self.alertmanager.firing("pulled"), "Alertmanager has the alert")
            self.assertTrue(any(str(disk) in one["annotations"]["summary"] for one in firing), firing)
            disks = json.loads(admin(cairn, "status", "--json").stdout)["disks"]
            self.assertIn(str(disk / "disk"), [one["recorded_path"] for one in disks])

            away.rename(disk)
            self.assertIn("No problem is left", self.wait_for_mail(cairn, "Resolved", 300).get_content())
            wait_until(lambda: not self.alertmanager.firing("pulled"), "Alertmanager has resolved the alert")
            self.assertEqual(len(self.exim.mails("pulled")), 2)
