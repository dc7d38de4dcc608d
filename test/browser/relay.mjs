// A proxy before rota at 127.0.0.1:8080, which stands for a bad connection.
import {once} from "node:events";
import {createServer, request} from "node:http";
import {setTimeout as sleep} from "node:timers/promises";

// The test changes the fields of the result: the delays in milliseconds, and the statuses that replace rota's replies.
// While it is silent, all data is lost. Its streams stay dead afterwards, as behind a firewall that has forgotten them.
export const startRelay = async () => {
  const relay = {
    pageDelay: 0, streamDelay: 0, pageStatus: 0, streamStatus: 0, heartbeatStatus: 0, silent: false, posts: 0, updates: 0,
  };
  const faultsOf = url => {
    if (url.startsWith("/live")) return {delay: relay.streamDelay, status: relay.streamStatus};
    if (url.startsWith("/heartbeat")) return {delay: 0, status: relay.heartbeatStatus};
    return {delay: relay.pageDelay, status: relay.pageStatus};
  };
  const server = createServer((from, to) => {
    const {delay, status} = faultsOf(from.url);
    if (from.method == "POST") relay.posts++;
    if (from.headers["rota-update"]) relay.updates++;
    if (status) return to.writeHead(status, {"Content-Type": "text/html"}).end("<main>The proxy's own page</main>");
    let dead = false, queue = Promise.resolve();
    const pass = send => {
      dead ||= relay.silent;
      if (!dead) queue = Promise.all([queue, sleep(delay)]).then(send);
    };
    const onward = request({host: "127.0.0.1", port: 8080, method: from.method, path: from.url, headers: from.headers, agent: false});
    onward.on("response", reply => {
      pass(() => to.writeHead(reply.statusCode, reply.headers));
      reply.on("data", data => pass(() => to.write(data)));
      reply.on("close", () => pass(() => to.end()));
    });
    onward.on("error", () => pass(() => to.destroy()));
    to.on("close", () => onward.destroy());
    from.pipe(onward);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return Object.assign(relay, {origin: "http://127.0.0.1:" + server.address().port});
};
