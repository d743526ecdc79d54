"""Tests of the endpoints for rooms, answers and the busy times of attendees."""

from tests.web.api.case import ApiCase

DAY = "?start=2099-03-02&end=2099-03-03"


class RoomTests(ApiCase):
    async def test_an_administrator_creates_a_room_which_users_book(self):
        self.assertEqual((await self.ada.refusal("PUT", "/rooms/lab", {}))[0], 403)
        self.assertEqual(await self.admin.refusal("PUT", "/rooms/default", {}), (409, "bad_room"))
        room = await self.admin.call("PUT", "/rooms/lab", {"kind": "instrument"})
        self.assertEqual((await self.ada.call("GET", "/rooms"))["rooms"], [room])
        body = {"start": "2099-03-02T09:00", "attendees": [{"address": room["address"]}]}
        for status in ("ACCEPTED", "DECLINED"):
            event = await self.ada.call("POST", "/calendars/default/events", body)
            self.assertEqual(event["attendees"][-1]["status"], status)
        busy = await self.ada.call("GET", f"/busy-times/{room['address']}{DAY}")
        self.assertEqual([x["start"] for x in busy["busy_times"]], ["2099-03-02T09:00:00Z"])
        await self.ada.call("PUT", "/rooms/lab/shown", {"shown": True})
        self.assertEqual(
            (await self.ada.call("GET", "/calendars"))["calendars"][0]["key"], "_rooms~lab"
        )
        await self.admin.call("DELETE", "/rooms/lab?with_bookings=true")
        self.assertEqual(len((await self.ada.call("GET", "/calendars"))["calendars"]), 1)

    async def test_a_series_has_its_room_only_if_every_occurrence_has(self):
        room, events = await self.admin.call("PUT", "/rooms/lab", {}), "/calendars/default/events"
        body = {"start": "2099-03-09T09:00", "attendees": [{"address": room["address"]}]}
        await self.admin.call("POST", events, body)
        body |= {"start": "2099-03-02T09:00", "rule": "FREQ=WEEKLY;COUNT=3"}
        series = await self.ada.call("POST", events, body)
        path = f"{events}/{series['name']}"
        whole = series, await self.ada.call("GET", path), await self.ada.call("PATCH", path, {})
        listed = await self.ada.call("GET", f"{events}?start=2099-03-01&end=2099-04-01")
        first = await self.ada.call("GET", f"{path}?occurrence={listed['events'][0]['occurrence']}")
        for found, wanted in (
            (whole, ["DECLINED"] * 3),
            ([*listed["events"], first], ["ACCEPTED", "DECLINED", "ACCEPTED", "ACCEPTED"]),
        ):
            self.assertEqual([each["attendees"][-1]["status"] for each in found], wanted)

    async def test_a_move_gives_up_a_room_only_after_a_confirmation(self):
        room, events = await self.admin.call("PUT", "/rooms/lab", {}), "/calendars/default/events"
        body = {"start": "2099-03-09T11:00", "attendees": [{"address": room["address"]}]}
        await self.admin.call("POST", events, body)
        body |= {"start": "2099-03-02T09:00", "rule": "FREQ=WEEKLY;COUNT=3"}
        series = await self.ada.call("POST", events, body)
        path = f"{events}/{series['name']}"
        second = f"{path}?occurrence=20990309T090000Z"
        for url, day in ((path, "02"), (second, "09"), (f"{second}&scope=following", "09")):
            refusal = await self.ada.refusal("PATCH", url, {"start": f"2099-03-{day}T11:00"})
            self.assertEqual(refusal, (409, "room_taken"))
        self.assertEqual(await self.ada.call("GET", path), series)
        body = {"start": "2099-03-16T09:30"}
        moved = await self.ada.call(
            "PATCH", f"{path}?occurrence=20990316T090000Z&scope=following", body
        )
        self.assertEqual(moved["attendees"][-1]["status"], "ACCEPTED")
        body = {"start": "2099-03-09T11:00"}
        moved = await self.ada.call("PATCH", f"{second}&release_rooms=true", body)
        self.assertEqual(moved["attendees"][-1]["status"], "DECLINED")
        await self.ada.call("PATCH", second, {"start": "2099-03-09T11:15"})

    async def test_an_attendee_answers(self):
        ada = f"ada@{self.cloud.cluster.domain}"
        body = {"start": "2099-03-02T09:00", "attendees": [{"address": ada}]}
        await self.admin.call("POST", "/calendars/default/events", body)
        [event] = (await self.ada.call("GET", f"/calendars/default/events{DAY}"))["events"]
        path = f"/calendars/default/events/{event['name']}/answer"
        await self.ada.call("PUT", path, {"answer": "DECLINED"})
        [event] = (await self.admin.call("GET", f"/calendars/default/events{DAY}"))["events"]
        self.assertEqual(event["attendees"][-1]["status"], "DECLINED")
        refusal = await self.ada.refusal("GET", f"/busy-times/eve@far.example{DAY}")
        self.assertEqual(refusal, (404, "no_such_attendee"))
