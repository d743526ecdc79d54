// What users do in Thunderbird, through its own services. No function waits for the server, so several users can take turns.
/* global Cc, Ci, Cr, ChromeUtils, Services */
/* exported addAccount, getMessages, toggleStar, isShown, send, outcome, cancel, answerDialogs */

const { MailServices } = ChromeUtils.importESModule("resource:///modules/MailServices.sys.mjs");

async function addAccount(user, password, domain, host, authority) {
  Cc["@mozilla.org/security/x509certdb;1"].getService(Ci.nsIX509CertDB).addCertFromBase64(authority, "C,,");
  const socketType = Ci.nsMsgSocketType.SSL;
  const incoming = MailServices.accounts.createIncomingServer(user, host, "imap");
  Object.assign(incoming, { port: 993, socketType, doBiff: true });
  const outgoing = MailServices.outgoingServer.createServer("smtp").QueryInterface(Ci.nsISmtpServer);
  Object.assign(outgoing, { hostname: host, port: 465, socketType, username: user });
  const identity = MailServices.accounts.createIdentity();
  Object.assign(identity, { email: `${user}@${domain}`, smtpServerKey: outgoing.key });
  const account = MailServices.accounts.createAccount();
  account.addIdentity(identity);
  account.incomingServer = incoming;
  for (const origin of [`imap://${host}`, `smtp://${host}`]) {
    const login = Cc["@mozilla.org/login-manager/loginInfo;1"].createInstance(Ci.nsILoginInfo);
    login.init(origin, null, origin, user, password);
    await Services.logins.addLoginAsync(login);
  }
  getMessages(user);
}

function accountOf(user) {
  return MailServices.accounts.accounts.find((each) => each.incomingServer.username === user);
}

function inboxOf(user) {
  return accountOf(user).incomingServer.rootFolder.getFolderWithFlags(Ci.nsMsgFolderFlags.Inbox);
}

function getMessages(user) {
  inboxOf(user).getNewMessages(Services.wm.getMostRecentWindow("mail:3pane").msgWindow, null);
}

function toggleStar(user) {
  const [message] = inboxOf(user).messages;
  if (message) inboxOf(user).markMessagesFlagged([message], !message.isFlagged);
}

function isShown(user, name) {
  return Boolean(inboxOf(user).msgDatabase.getMsgHdrForMessageID(`${name}@other.test`));
}

/** Begins to send the message in a file to the user. */
function send(user, name, path) {
  const identity = accountOf(user).defaultIdentity;
  const file = Cc["@mozilla.org/file/local;1"].createInstance(Ci.nsIFile);
  file.initWithPath(path);
  const to = MailServices.headerParser.makeFromDisplayAddress(identity.email);
  const server = MailServices.outgoingServer.getServerByIdentity(identity);
  server.sendMailMessage(file, to, [], identity, identity.email, null, null, false, name, {
    onSendStart(request) {
      window.sending = request;
    },
    onSendStop: (uri, status) => identity.setCharAttribute(name, status ? "failed" : "sent"),
  });
}

function outcome(user, name) {
  return accountOf(user).defaultIdentity.getCharAttribute(name);
}

function cancel() {
  window.sending?.cancel(Cr.NS_ERROR_ABORT);
}

/** Presses "OK" or "Retry" in all dialogs, and returns their kinds and texts. */
function answerDialogs() {
  const dialogs = [...Services.wm.getEnumerator(null)].filter((each) => each.Dialog?.ui && !each.closed);
  return dialogs.map(({ Dialog: { args, ui } }) => {
    ui.button0.click();
    return `${args.promptType}: ${args.text}`;
  });
}
