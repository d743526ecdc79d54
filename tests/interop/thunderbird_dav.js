// What a user of Thunderbird does with calendars and contacts, through its own services.
/* global Cc, Ci, ChromeUtils */
/* exported useCalendars, useTasks, editCard, useAddressBooks */

const { cal } = ChromeUtils.importESModule("resource:///modules/calendar/calUtils.sys.mjs");
const { CalAlarm } = ChromeUtils.importESModule("resource:///modules/CalAlarm.sys.mjs");
const { CalRelation } = ChromeUtils.importESModule("resource:///modules/CalRelation.sys.mjs");
const { CalEvent } = ChromeUtils.importESModule("resource:///modules/CalEvent.sys.mjs");
const { CalTodo } = ChromeUtils.importESModule("resource:///modules/CalTodo.sys.mjs");
const { CardDAVUtils } = ChromeUtils.importESModule("resource:///modules/CardDAVUtils.sys.mjs");

/** Returns the first true result of a function. */
async function until(find) {
  for (let attempt = 0; attempt < 1200; attempt++) {
    const found = await find();
    if (found) return found;
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  throw new Error(`waited in vain for ${find}`);
}

/** Finds the calendars, and renames the event "Old", deletes "Gone", and adds an event and a task. */
async function useCalendars(url, user, password) {
  const found = [...(await cal.provider.detection.detect(user, password, url, true, [], {})).values()].flat();
  const calendars = found.map((each) => [each.name, each.getProperty("color"), each.readOnly]);
  cal.manager.registerCalendar(found[0]);
  const calendar = cal.manager.getCalendarById(found[0].id);
  const events = await until(async () => {
    const items = await calendar.getItemsAsArray(Ci.calICalendar.ITEM_FILTER_ALL_ITEMS, 0, null, null);
    return items.length === 2 && items;
  });
  const old = events.find((each) => each.title === "Old");
  const renamed = old.clone();
  renamed.title = "Renamed";
  await calendar.modifyItem(renamed, old);
  await calendar.deleteItem(events.find((each) => each.title === "Gone"));
  const event = new CalEvent();
  event.title = "Grüße, Köln";
  event.startDate = cal.createDateTime("20260310T090000");
  event.startDate.timezone = cal.timezoneService.getTimezone("Europe/Berlin");
  event.endDate = event.startDate.clone();
  event.endDate.hour += 1;
  const task = new CalTodo();
  task.title = "Task";
  for (const item of [event, task]) {
    item.id = cal.getUUID();
    await calendar.addItem(item);
  }
  return { calendars, events: events.map((each) => each.title).sort() };
}

/** Returns the details of the task "Child", renames it, and adds a subtask of it. */
async function useTasks() {
  const calendar = cal.manager.getCalendars().find((each) => each.type === "caldav");
  const items = () => calendar.getItemsAsArray(Ci.calICalendar.ITEM_FILTER_ALL_ITEMS, 0, null, null);
  calendar.refresh();
  const child = await until(async () => (await items()).find((each) => each.title === "Child"));
  const parent = (await items()).find((each) => each.id === child.getRelations()[0].relId);
  await calendar.modifyItem(Object.assign(child.clone(), { title: "Changed" }), child);
  const task = Object.assign(new CalTodo(), { id: "grandchild", title: "Grandchild", priority: 9, dueDate: cal.createDateTime("20370305T120000Z") });
  task.addRelation(Object.assign(new CalRelation(), { relId: child.id }));
  task.addAlarm(Object.assign(new CalAlarm(), { action: "DISPLAY", related: Ci.calIAlarm.ALARM_RELATED_END, offset: cal.createDuration("-PT15M") }));
  await calendar.addItem(task);
  return [parent.title, child.priority, child.getAlarms()[0].alarmDate.icalString];
}

/** Changes fields of a task, once Thunderbird has the version that is on a board. */
async function editCard(uid, fields) {
  const calendar = cal.manager.getCalendars().find((each) => each.type === "caldav");
  calendar.refresh();
  const task = await until(async () => {
    const found = await calendar.getItem(uid);
    return found?.getProperty("X-PENNCLOUD-COLUMN") && found;
  });
  await calendar.modifyItem(Object.assign(task.clone(), fields), task);
}

/** Finds the address books, and renames the contact "Old", deletes "Gone", and adds one. */
async function useAddressBooks(url, user, password) {
  const books = [];
  for (const found of await CardDAVUtils.detectAddressBooks(user, password, url)) {
    const book = await found.create();
    await until(() => book.childCards.length && book._syncToken);
    books.push(book);
  }
  const seen = books.map((book) => [book.dirName, book.readOnly, book.childCards.map((each) => each.displayName).sort()]);
  const [book] = books;
  const named = (name) => book.childCards.find((each) => each.displayName === name);
  const old = named("Old");
  const etag = old.getProperty("_etag", "");
  old.displayName = "Renamed";
  book.modifyCard(old);
  await until(() => ![etag, undefined].includes(named("Renamed")?.getProperty("_etag", "")));
  book.deleteCards([named("Gone")]);
  const card = Cc["@mozilla.org/addressbook/cardproperty;1"].createInstance(Ci.nsIAbCard);
  card.displayName = "Ada Löw";
  card.primaryEmail = "ada@example.org";
  book.addCard(card);
  await until(() => named("Ada Löw")?.getProperty("_etag", ""));
  await book.syncWithServer();
  return { books: seen, address: named("Ada Löw").primaryEmail };
}
