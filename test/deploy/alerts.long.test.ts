/**
 * No shipped alert may fire during routine operations. The servers are simulated, so OS metrics such as event-loop lag
 * and open files are absent. Old servers in the upgrade are this version with the last release's protocol.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { firing, record, type Cast, type Scene } from './alerts.testkit.ts'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'

/** A typical restart time: the process exits, its image is pulled and it replays its log. */
const DOWN_MINUTES = 1.5
/** After this time a cluster has settled. */
const AFTER_MINUTES = 3

async function restart({ cluster, minutes }: Scene, name: string, how: 'stop' | 'crash' = 'stop'): Promise<void> {
  const server = cluster.servers.find((one) => one.name === name)
  assert.ok(server)
  server[how]()
  await minutes(DOWN_MINUTES)
  server.start()
}

const STORIES: Readonly<Record<string, readonly [cast: Cast, body: (scene: Scene) => Promise<void>]>> = {
  'a restart, and a crash of the leader': [
    { servers: 3 },
    async (scene) => {
      await scene.minutes(1)
      await restart(scene, 'S2')
      await scene.minutes(2)
      await restart(scene, scene.cluster.leader()?.name ?? '', 'crash')
      await scene.minutes(AFTER_MINUTES)
    },
  ],
  'an upgrade, one server after the other': [
    { servers: 3, areOlder: true },
    async (scene) => {
      await scene.minutes(1)
      for (const { name } of scene.cluster.servers) {
        scene.upgrade(name)
        await restart(scene, name)
        await scene.minutes(1)
      }
      await scene.minutes(AFTER_MINUTES)
    },
  ],
  'a server that is drained, removed and switched off': [
    { servers: 4 },
    async (scene) => {
      const { cluster, client, minutes, targets, simulation } = scene
      await minutes(1)
      const going = cluster.servers.findLast((server) => server !== cluster.leader())
      const id = going?.running?.memberId
      assert.ok(going !== undefined && id !== undefined)
      await client.spaces.drain(id)
      const isLeft = async (): Promise<boolean> =>
        (await client.spaces.drain()).spaces.some(
          ({ name, replicas }) => name !== 'default' && replicas.some(({ memberId }) => memberId === id),
        )
      while (await isLeft()) await simulation.sleep(1_000)
      await client.memberRemove(id)
      await minutes(1)
      targets.delete(going.name)
      await minutes(AFTER_MINUTES)
    },
  ],
  'a server that another one replaces': [
    { servers: 3 },
    async (scene) => {
      const { cluster, client, minutes, targets, simulation } = scene
      await minutes(1)
      const old = cluster.servers.findLast((server) => server !== cluster.leader())
      const replaces = old?.running?.memberId
      assert.ok(old !== undefined && replaces !== undefined)
      await client.memberAdd({ peerUrls: ['http://N1:2379'], replaces })
      await minutes(1)
      cluster.join('N1')
      targets.add('N1')
      while (!old.removed) await simulation.sleep(1_000)
      await minutes(1)
      targets.delete(old.name)
      await minutes(AFTER_MINUTES)
    },
  ],
}

test('a firing alert is reported with its start time', { skip: missing('promtool') }, async () => {
  const series = new Map([
    ['up{job="skein",instance="S1"}', ['1', ...Array.from({ length: 9 }, () => '0')]],
    ['up{job="skein",instance="S2"}', Array.from({ length: 10 }, () => '1')],
    ['up{job="skein",instance="S3"}', Array.from({ length: 10 }, () => '1')],
  ])
  assert.deepEqual(await firing({ series, samples: 10 }), [
    'after 3.5 minutes: alertname="SkeinServerDown", alertstate="firing", instance="S1", job="skein", severity="warning"',
  ])
})

for (const [name, [cast, body]] of Object.entries(STORIES))
  test(`no alert fires because of ${name}`, { skip: missing('promtool') }, async () => {
    assert.deepEqual(await firing(await record(cast, body)), [])
  })
