/**
 * Runs etcdctl's key, user and role commands on a space, through a server without a replica of it. The output must
 * equal a real etcd's.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, describe, test } from 'node:test'
import { connectClient } from '../../../src/client/index.ts'
import { freePorts, openNodeWorld } from '../../../src/platform/world/node/index.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { ELECTION_TIMEOUT_MS, missing, startEtcd, type EtcdCluster } from './etcd.testkit.ts'
import { AUTH_ROWS } from './etcdctl-auth-table.ts'
import { SAME, type Row } from './etcdctl-table.ts'
import { etcdctl, normalised } from './etcdctl.testkit.ts'

const skip = missing('etcdctl') || missing('etcd')

/** Membership commands are authorised by the users of the space `default`. */
const isOfSpace = ([line]: Row): boolean => !/(?:^| )member /.test(line)

const TABLES: Readonly<Record<string, readonly Row[]>> = {
  'keys, through a server without a copy': SAME,
  'users and roles, through a server without a copy': AUTH_ROWS.filter(isOfSpace),
}

for (const [name, rows] of Object.entries(TABLES)) {
  describe(`etcdctl 3.4 in a space: ${name}`, { skip }, () => {
    let skein: TestCluster
    let etcd: EtcdCluster
    let far: readonly string[]
    before(async () => {
      const ports = (await freePorts(4)).map((port) => `127.0.0.1:${port}`)
      ;[skein, etcd] = await Promise.all([
        startCluster(4, (place) => ({
          bcryptCost: 4,
          electionTimeoutMs: ELECTION_TIMEOUT_MS,
          listenSpaces: { orders: ports[place] ?? '' },
        })),
        startEtcd(1, ['--bcrypt-cost', '4']),
      ])
      const copies = await createSpace(skein.endpoints)
      far = ports.filter((_, place) => !copies.includes(skein.servers[place]?.name ?? ''))
      assert.equal(far.length, 1)
    })
    after(async () => {
      await Promise.all([skein?.close(), etcd?.close()])
    })
    for (const [at, [line, stdin]] of rows.entries()) {
      test(`as etcd: ${at + 1}. ${line}`, async () => {
        const [expected, actual] = await Promise.all([etcdctl(etcd.endpoints, line, stdin), etcdctl(far, line, stdin)])
        assert.deepEqual(normalised(line, actual), normalised(line, expected))
      })
    }
  })
}

/** Creates the space, and returns the names of the servers with replicas. */
async function createSpace(endpoints: readonly string[]): Promise<readonly string[]> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const client = connectClient(world, { endpoints })
  try {
    const { replicas } = await client.spaces.create('orders')
    return replicas.map((copy) => copy.name)
  } finally {
    client.close()
    world.stop()
  }
}

/** These commands work on etcd's own files, or on no files at all. */
const WITHOUT_SERVER = /^(?:migrate|snapshot (?:restore|status)|completion \w+|help|version)$/
const TEXTS: readonly string[] = [
  '-auth-table',
  '-lease.long.test',
  '-member.long.test',
  '-operations.long.test',
  '-table',
  '-watch.long.test',
]

test('every command of etcdctl is in one of the tables', { skip }, async () => {
  const { stdout } = await etcdctl([], 'help')
  const [, list = ''] = /COMMANDS:\n([^]*?)\n\n/.exec(stdout) ?? []
  const commands = [...list.matchAll(/^\t(\S+(?: \S+)*)\t/gm)].map(([, command = '']) => command)
  assert.ok(commands.length > 40, stdout)
  const tables = TEXTS.map((name) =>
    readFileSync(new URL(`../../../../test/compatibility/etcd/etcdctl${name}.ts`, import.meta.url), 'utf8'),
  ).join('\n')
  const untried = commands.filter((command) => !WITHOUT_SERVER.test(command) && !tables.includes(command))
  assert.deepEqual(untried, [])
})
