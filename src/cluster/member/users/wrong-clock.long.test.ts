/** Tokens of every kind in a cluster of three voters, of which one has a wrong clock. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../../platform/base/index.ts'
import { connectClient, type Client, type ClientOptions } from '../../../client/index.ts'
import { createServerConnection } from '../../../client/rpc/index.ts'
import type { SimServer } from '../../../lab/index.ts'
import type { TlsOptions } from '../../../platform/world/index.ts'
import { AUTHENTICATE_PATH, AUTHENTICATE_RESPONSE, AUTHENTICATE_REQUEST } from '../../../protocol/etcd/index.ts'
import { DEVICE_PATHS, DEVICE_PUSH, SPACE_METADATA } from '../../../protocol/wire/index.ts'
import { type ClusterTest, clusterTest } from '../scenario.testkit.ts'
import { hasExpired } from './token-time.ts'

const HOUR_MS = 3_600_000
const TTL_MS = 8_000
const OPTIONS = { server: { bcryptCost: 4, voterCount: 3, authTokenTtlMs: TTL_MS } } as const
const ROOT = { auth: { username: 'root', password: 'secret' } } as const

const connect = ({ simulation }: ClusterTest, { address }: SimServer, more: Partial<ClientOptions> = ROOT): Client =>
  connectClient(simulation.process('client').world, { endpoints: [address], timeoutMs: 10_000, ...more })

async function call(
  it: ClusterTest,
  { address }: SimServer,
  path: string,
  message: Uint8Array,
  metadata = {},
  tls?: TlsOptions,
) {
  const { world } = it.simulation.process('client')
  const connection = createServerConnection(world, address, tls, 2_000)
  const request = { path, message, metadata: () => new Map<string, string>(Object.entries(metadata)) }
  const ended = await new Promise<Parameters<Parameters<typeof connection.call>[1]>[0]>((resolve) => {
    connection.call({ ...request, deadlineMs: world.clock.monotonicMs() + 5_000 }, resolve)
  })
  connection.close()
  return ended
}

/** Issues a token of each kind, and returns a check of whether a server accepts them. */
async function issueAt(it: ClusterTest, issuer: SimServer): Promise<(at: SimServer) => Promise<readonly boolean[]>> {
  const client = connect(it, issuer)
  const notes = client.space('notes', { kind: 'available' })
  const device = await notes.deviceToken({ person: 'ann', write: ['ann/'], ttlSeconds: TTL_MS / 1_000 })
  client.close()
  const login = await call(
    it,
    issuer,
    AUTHENTICATE_PATH,
    AUTHENTICATE_REQUEST.encode({ name: 'root', password: 'secret' }),
  )
  const decoded = AUTHENTICATE_RESPONSE.decode(login.message ?? utf8(''))
  const token = decoded.ok ? decoded.value.token : assert.fail(decoded.error.message)
  const batch = { device: new Uint8Array(16), number: 1, attempt: 1, writes: [], person: '' }
  const push = DEVICE_PUSH.encode({ ...batch, life: 0n, server: 0n, door: 0n })
  return async (at) => {
    const calls = [
      await call(it, at, '/etcdserverpb.Auth/UserList', utf8(''), { token }),
      await call(it, at, DEVICE_PATHS.push, push, { authorization: device, [SPACE_METADATA]: 'notes' }),
    ]
    return calls.map(({ status }) => status.code === 0)
  }
}

async function enableUsers(it: ClusterTest): Promise<void> {
  const client = connect(it, await it.leader(), {})
  await client.spaces.create('notes', { kind: 'available' })
  await client.users.add('root', 'secret')
  await client.users.grant('root', 'root')
  await client.users.enable()
}

for (const [what, offsetMs] of [
  ['slow', -HOUR_MS],
  ['fast', HOUR_MS],
  ['not set', -50 * 8_760 * HOUR_MS],
] as const)
  for (const isDown of [false, true])
    clusterTest(
      `tokens work and expire if a clock is ${what}${isDown ? ' and a voter is down' : ''}`,
      OPTIONS,
      async (it) => {
        const [wrong, right, third] = it.cluster.servers as [SimServer, SimServer, SimServer]
        await enableUsers(it)
        wrong.process.clock.jumpWall(offsetMs)
        if (isDown) {
          // A restart forgets the clock of the third voter.
          for (const server of [wrong, right, third]) server.crash({ keepWrites: true, silent: false })
          for (const server of [wrong, right]) server.start()
        }
        await it.leader()
        await it.simulation.sleep(1_500)
        const checks = [await issueAt(it, wrong), await issueAt(it, right)]
        const accepted = async (): Promise<readonly boolean[]> =>
          (await Promise.all(checks.flatMap((check) => [wrong, right].map(check)))).flat()
        assert.deepEqual(new Set(await accepted()), new Set([true]))
        await it.simulation.sleep(TTL_MS + 1_000)
        assert.deepEqual(new Set(await accepted()), new Set([false]))
        await connect(it, right).users.disable()
      },
    )

const MTLS = { server: { ...OPTIONS.server, tls: { cert: 'sim-cert:servers', requestClientCert: true } } } as const
const BY_CERTIFICATE = { tls: { cert: 'sim-cert:root' } } as const

for (const isDown of [false, true])
  clusterTest(
    `a certificate's user is forwarded to and from a wrong clock${isDown ? ' while a voter is down' : ''}`,
    MTLS,
    async (it) => {
      const [wrong, right, third] = it.cluster.servers as [SimServer, SimServer, SimServer]
      const client = connect(it, await it.leader(), BY_CERTIFICATE)
      await client.users.add('root', 'secret')
      await client.users.grant('root', 'root')
      await client.users.enable()
      // Each of the two has the only replica of one space.
      await client.spaces.drain(third.member?.id)
      for (const [holder, other] of [
        [wrong, right],
        [right, wrong],
      ] as const) {
        const space = holder.name.toLowerCase()
        const { replicas } = await client.spaces.create(space, { replicas: 1 })
        if (replicas[0]?.name === other.name)
          await client.spaces.move(space, other.member?.id ?? 0n, holder.member?.id ?? 0n)
        const serves = ({ name }: SimServer): boolean => it.cluster.copyAt(name, space) !== undefined
        await it.until('the replica is in place', () => serves(holder) && !serves(other))
      }
      wrong.process.clock.jumpWall(-HOUR_MS)
      if (isDown) {
        for (const server of [wrong, right, third]) server.crash({ keepWrites: true, silent: false })
        for (const server of [wrong, right]) server.start()
      }
      await it.leader()
      await it.simulation.sleep(1_500)
      for (const [entry, holder] of [
        [wrong, right],
        [right, wrong],
      ] as const) {
        const metadata = { [SPACE_METADATA]: holder.name.toLowerCase() }
        const { status } = await call(it, entry, '/etcdserverpb.Auth/UserList', utf8(''), metadata, BY_CERTIFICATE.tls)
        assert.equal(status.code, 0, status.message)
      }
    },
  )

clusterTest('a server with a wrong clock joins a cluster that has users', OPTIONS, async (it) => {
  await enableUsers(it)
  const joining = it.cluster.join('N1')
  joining.process.clock.jumpWall(-HOUR_MS)
  await it.until('it serves', () => joining.running !== undefined, 10_000)
  await connect(it, joining).users.disable()
})

test('of two clocks that disagree, only one that may have issued a token keeps it valid', () => {
  const token = { issuedMs: 10 * HOUR_MS, expiresMs: 10.5 * HOUR_MS }
  const isExpiredAt = (...hours: number[]): boolean =>
    hasExpired(
      token,
      hours.map((hour) => hour * HOUR_MS),
    )
  assert.deepEqual([isExpiredAt(10.1), isExpiredAt(9), isExpiredAt(10.5)], [false, false, true])
  assert.deepEqual([isExpiredAt(10.1, 11.1), isExpiredAt(9.1, 10.1)], [false, false])
  assert.deepEqual([isExpiredAt(9.6, 10.6), isExpiredAt(10.6, 11.6)], [true, true])
})
