"""The base class of the tests of the job that handles damage."""

from datetime import UTC

from penncloud.platform.i18n import tr
from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.backups.storage.planned import made_of
from penncloud.services.damage.feature import DamageFeature
from penncloud.services.damage.healing import repair
from penncloud.services.damage.report import FOLLOW_DAMAGE
from tests.services.damage.case import DamageCase


class JobCase(DamageCase):
    def setUp(self):
        super().setUp()
        self.feature = DamageFeature(self.cloud, self.run_repair)
        self.attempts, self.is_target_away, self.again = 0, False, None

    async def run_repair(self, plan):
        self.attempts += 1
        if self.is_target_away:
            raise BackupFailed(tr("it is not mounted"))
        await repair(self.cloud, self.repository, "(repair)")

    def record_backup(self):
        self.do(self.cloud.backup_plans.record_backup(made_of(self.repository, self.back_up())))

    def poll(self):
        """Run the job if a frontend would request it, and return whether it has."""
        self.do(self.cloud.jobs.cancel(FOLLOW_DAMAGE))
        self.do(self.feature.job.schedule_if_due())
        is_due = self.do(self.cloud.jobs.find(FOLLOW_DAMAGE)) is not None
        if is_due:
            self.again = self.do(self.feature.job.run(""))
        return is_due

    def wait_for_next_run(self):
        self.world.clock.advance(self.again - self.world.environment.now())
        self.again = self.do(self.feature.job.run(""))

    def findings(self):
        return [(each.level, *each.details) for each in self.do(self.feature.findings())]

    def told(self, user):
        news = self.do(self.cloud.notifications.news(user)).notifications
        return [f"{x.translated_title}. {x.text_in(UTC)}" for x in news if x.source == "damage"]
