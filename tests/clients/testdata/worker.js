// A worker on etcd3 for Node.js, which has its own balancing and resumes watches by itself.
// The package's Go comment describes its variables and output.
'use strict';

const { setTimeout: sleep } = require('node:timers/promises');
const { Etcd3 } = require('etcd3');

const { WORKER: name, ENDPOINTS: endpoints, PASSWORD: password } = process.env;
const prefix = `/${name}/`;
const key = `${prefix}key`;
const report = (kind, value) => console.log(kind, String(value).replaceAll('\n', ' '));

async function swap(client) {
  const revision = (await client.get(key).exec()).kvs[0]?.mod_revision ?? 0;
  report('got', revision);
  const result = await client.if(key, 'Mod', '==', revision).then(client.put(key).value('v')).commit();
  if (result.succeeded) {
    report('put', result.header.revision);
  } else {
    report('refused', revision);
  }
}

// After a refusal, the library creates no other watcher on that stream. Each namespace has a stream of its own.
function watch(client, start) {
  const watcher = client.namespace('').watch().prefix(prefix).withPreviousKV().startRevision(String(start)).watcher();
  watcher.on('data', ({ events }) => events.forEach(event => (start = Number(event.kv.mod_revision) + 1)));
  watcher.on('delete', (_, previous) => report('deleted', previous.value.length));
  watcher.on('put', kv => report('event', kv.version));
  watcher.on('disconnected', error => report('failed', `watch: ${error}`));
  watcher.on('error', error => {
    report('failed', `watch: ${error}`);
    setTimeout(() => watch(client, start), 200);
  });
  return new Promise(resolve => watcher.once('connected', resolve));
}

async function main() {
  process.stdin.on('end', () => process.exit()).resume();
  const client = new Etcd3({
    hosts: endpoints.split(','),
    auth: password ? { username: 'app', password } : undefined,
    // Without a deadline, the library waits forever for a member that completes no handshake.
    defaultCallOptions: call => (call.isStream ? {} : { deadline: Date.now() + 10_000 }),
  });
  const listing = await client.getAll().prefix(prefix).exec();
  report('listed', listing.kvs.reduce((bytes, kv) => bytes + kv.value.length, 0));
  await watch(client, Number(listing.header.revision) + 1);

  const lease = client.lease(60);
  lease.on('lost', error => {
    throw error;
  });
  await lease.put(`/held/${name}`).value('');
  await client.lock(`/locks/${name}`).ttl(60).acquire();

  for (let turn = 0; ; turn++) {
    try {
      await swap(client);
      if (turn % 4 === 0) {
        report('renewed', (await lease.keepaliveOnce({ deadline: Date.now() + 10_000 })).TTL);
      }
    } catch (error) {
      report('failed', error);
    }
    await sleep(200);
  }
}

main();
