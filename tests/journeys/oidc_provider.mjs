// An OpenID Connect provider, at which any name is a member of the group "lab". Its argument is the client's secret.
// It prints its issuer, and then reads the client's redirect address from stdin.

import { once } from "node:events";
import { createServer } from "node:http";
import process from "node:process";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";

const server = createServer().listen(0, "127.0.0.1");
await once(server, "listening");
const issuer = `http://127.0.0.1:${server.address().port}`;
console.log(issuer);
const [redirect] = await once(process.stdin, "data");
process.stdin.on("end", () => process.exit());

const provider = new Provider(issuer, {
  clients: [{ client_id: "cloud", client_secret: process.argv[2], redirect_uris: [String(redirect).trim()] }],
  claims: { email: ["email", "email_verified"], profile: ["name", "groups"] },
  pkce: { required: () => true },
  // Its own pages load fonts from the internet.
  features: { devInteractions: { enabled: false } },
  findAccount: (_, name) => ({
    accountId: name,
    claims: () => ({ sub: name, name: "Mary Somerville", email: `${name}@example.org`, email_verified: true, groups: ["/lab"] }),
  }),
});

async function logIn(request, response) {
  if (request.method === "GET") {
    response.setHeader("content-type", "text/html");
    response.end('<link rel="icon" href="data:,"><form method="post"><input name="name" aria-label="Who"><button>Go</button></form>');
    return;
  }
  const accountId = new URLSearchParams(await text(request)).get("name");
  const grant = new provider.Grant({ accountId, clientId: "cloud" });
  grant.addOIDCScope("openid email profile");
  await provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
}

const answer = provider.callback();
server.on("request", (request, response) => (request.url.startsWith("/interaction/") ? logIn : answer)(request, response));
console.log("ready");
