// A worker on etcd3 for Node.js, which has its own balancing and resumes watches by itself. It also holds a lock.
// The package's Go comment describes its arguments and output.
'use strict';

const { setTimeout: sleep } = require('node:timers/promises');
const { Etcd3 } = require('etcd3');

const [key, endpoints] = process.argv.slice(2);
const report = (kind, value) => console.log(kind, String(value).replaceAll('\n', ' '));

async function main() {
  process.stdin.on('end', () => process.exit()).resume();
  const client = new Etcd3({
    hosts: endpoints.split(','),
    // Without a deadline, the library waits forever for a member that completes no handshake.
    defaultCallOptions: call => (call.isStream ? {} : { deadline: Date.now() + 10_000 }),
  });
  const watcher = await client.watch().key(key).create();
  watcher.on('put', kv => report('event', kv.version));
  watcher.on('disconnected', error => report('failed', `watch: ${error}`));

  const lease = client.lease(60);
  lease.on('lost', error => {
    throw error;
  });
  await lease.put(`held/${key}`).value('');
  await client.lock(`held/${key}/lock`).ttl(60).acquire();

  for (let turn = 0; ; turn++) {
    try {
      report('put', (await client.put(key).value('v')).header.revision);
      report('got', (await client.get(key).exec()).kvs[0].mod_revision);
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
