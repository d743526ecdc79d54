"""The overview in the console and the API. A mail server reports its metrics on a real port."""

from prometheus_client import Gauge
from twisted.internet.defer import Deferred

from penncloud.platform.config import Cluster, Smtp
from penncloud.services.base.findings import Finding
from penncloud.services.health import checks, mail_findings
from penncloud.smtp.node import SettingsMetric
from penncloud.web.admin import _overview
from tests.platform.name_server import NameServer
from tests.web.admin.overview_case import OverviewCase, text_of


class OverviewTests(OverviewCase):
    async def test_people_and_health_come_before_the_machines(self):
        await self.cloud.groups.create("lab", members=["ada"])
        order = r'(?s)Users</span> <strong>3<.*Groups</span> <strong>1<.*id="summary".*'
        self.assertRegex(await self.page(), order + 'data-machine="machine-1"')
        self.patch(_overview, "MAX_COUNTED", 2)
        self.assertIn("<strong>2+<", await self.page())

    async def test_a_server_that_was_stopped_on_purpose_is_a_warning(self):
        self.add_dead("storage")
        await self.frontend.context.administration.stopped.add("storage-2", 0)
        self.assertEqual((await self.problems())["storage-2:down"]["level"], "warn")

    async def test_one_sentence_and_then_each_problem_with_what_to_do(self):
        page = await self.page()
        self.assertEqual(text_of(page, "summary"), "All is well.")
        self.assertRegex(page, r'(?s)data-machine="machine-1".*smtp-1')
        self.add_dead("smtp")
        self.add_dead("storage")
        page, summary = await self.page(), "it has 1 critical problem and 1 warning."
        self.assertIn(summary, text_of(page, "summary"))
        self.assertRegex(
            page, r"(?s)storage-2:.*<code>penncloud node start storage-2</code>.*smtp-2:"
        )
        self.assertIn('href="/help/running/repair#a-service-is-down"', page)
        self.assertIn(summary, (await self.admin.call("GET", "/overview"))["summary"])

    async def test_a_warning_is_accepted_and_reopened(self):
        self.add_dead("smtp")
        await self.page()
        await self.browser.post("/admin/warnings/accept", {"id": "smtp-2:down"})
        page = await self.page()
        self.assertEqual(text_of(page, "summary"), "All is well.")
        self.assertIn("1 warning dismissed", page)
        await self.admin.call("POST", "/overview/reopen", {"id": "smtp-2"})
        self.assertFalse((await self.problems())["smtp-2:down"]["accepted"])
        await self.admin.call("POST", "/overview/accept", {"id": " smtp-2 "})
        self.assertTrue((await self.problems())["smtp-2:down"]["accepted"])
        self.assertIn("reopen warning", (await self.browser.get("/admin/audit")).text)

    async def test_only_administrators_accept_and_only_warnings(self):
        self.add_dead("smtp")
        self.add_dead("storage")
        for id_, reason in (("storage-2", "serious"), ("smpt-2", "the cloud has smtp-2:down")):
            refusal = await self.admin.refusal("POST", "/overview/accept", {"id": id_})
            self.assertEqual(refusal, (404, "no_such_warning"))
            self.assertIn(reason, self.admin.message)
        self.assertEqual((await self.ada.refusal("GET", "/overview"))[0], 403)
        member = self.frontend.browser()
        await member.log_in("ada")
        answer = await member.post("/admin/warnings/accept", {"id": "smtp-2:down"})
        self.assertEqual(answer.status, 403)

    async def test_disks_and_certificates_come_from_the_servers(self):
        for name, value in (("free", 2e9), ("capacity", 100e9)):
            Gauge(f"penncloud_storage_disk_{name}_bytes", "-", registry=self.registry).set(value)
        expiry = Gauge(
            "penncloud_certificate_expiry_seconds", "-", ["kind"], registry=self.registry
        )
        expiry.labels("server").set(self.now + 5 * 86400)
        self.assertEqual(
            {id_: each["text"] for id_, each in (await self.problems()).items()},
            {
                "disk of machine-1": "2.0 GB of 100.0 GB free",
                "certificates of machine-1": "the certificate of smtp-1 expires in 5 days",
            },
        )

    async def test_the_page_opens_without_store_and_coordinators(self):
        self.frontend.table.unavailable = self.frontend.directory.unavailable = True
        page = await self.page()
        self.assertIn("1 critical problem", text_of(page, "summary"))
        self.assertIn("No coordinator answers", page)
        self.assertRegex(page, "Not possible for .*the mail queue")

    async def test_the_page_does_not_wait_for_a_check_that_hangs(self):
        """Meanwhile it shows the last problem, and does not say that all is well."""

        async def hang():
            self.frontend.reactor.advance(checks._GRACE_S + 1)
            return await answer

        async def warn():
            return [Finding("warn", "archive", "is old")]

        for before, summary in ((self.no_findings, "still running"), (warn, "has 1 warning")):
            self.check_feature, answer = before, Deferred()
            self.patch(_overview, "PATIENCE_S", None)
            await self.page()
            self.check_feature = hang
            self.patch(_overview, "PATIENCE_S", 0)
            page = await self.page()
            answer.callback([])
            self.assertIn(summary, text_of(page, "summary"))
            self.assertRegex(page, "Still checking .*backups")


class DnsTests(OverviewCase):
    cluster = Cluster(domain="example.org")

    async def test_records_are_checked_with_the_settings_of_the_mail_server(self):
        server = NameServer("example.org MX 10 mx.example.org.")
        self.addCleanup(lambda: Deferred.fromCoroutine(server.stop()))
        resolver = f"127.0.0.1:{server.listen()}"
        SettingsMetric(self.registry, Smtp(hostname="mx.example.org", resolver=resolver))
        text = (await self.problems())["example.org:records"]["text"]
        self.assertIn("A mx.example.org (missing)", text)
        self.assertNotIn("MX", text)

    async def test_right_records_tick_the_step_of_the_checklist(self):
        findings = [Finding("warn", "example.org", "lacks records", key="records")]

        async def check_records(*_):
            return findings

        self.patch(mail_findings, "check_records", check_records)
        SettingsMetric(self.registry, Smtp(hostname="mx.example.org", resolver="127.0.0.1:1"))
        await self.page()
        self.assertIn('data-step="dns">', (await self.browser.get("/")).text)
        findings = [Finding("ok", "example.org", "has the records")]
        self.frontend.reactor.advance(3600)
        await self.page()
        self.assertIn('data-step="dns" data-done>', (await self.browser.get("/")).text)

    def test_the_metric_has_no_password(self):
        SettingsMetric(self.registry, Smtp(rspamd="http://a:secret@h:1/?password=secret"))
        [labels] = [x.samples[0].labels for x in self.registry.collect() if "smtp" in x.name]
        self.assertEqual(labels["rspamd"], "http://h:1/")
