import psycopg
from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster, Store
from penncloud.platform.process import real_environment
from penncloud.store.client.connect import check_store
from tests.processes.postgres import MISSING, shared_server
from tests.waiting import PATIENCE_S, wait_until

PHASE = "servers"


class CheckStoreTests(TestCase):
    skip = MISSING or None

    async def test_a_database_that_creates_its_tables_slowly_is_waited_for(self):
        url = shared_server().create_database()
        with psycopg.connect(url) as other:
            other.execute("create table shards (id int)")
            check = check_store(real_environment(reactor), Cluster(store=Store(url=url)))
            checking = Deferred.fromCoroutine(check)

            def has_tried_again():
                return other.execute("select 1 from pg_locks where not granted").rowcount > 1

            await deferToThread(wait_until, has_tried_again, "it has given up", PATIENCE_S)
            other.rollback()
        await checking
