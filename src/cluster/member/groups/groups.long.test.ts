/** Three servers that each host two groups, which must not affect each other. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  concatBytes,
  type GroupId,
  groupId,
  logIndex,
  type MemberId,
  memberId,
  type Result,
  spaceId,
  term,
  text,
} from '../../../platform/base/index.ts'
import { createSimulation, type Simulation } from '../../../lab/index.ts'
import type { Links } from '../../../replication/transport/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import { RANGE_RESPONSE, PUT_REQUEST } from '../../../protocol/etcd/index.ts'
import { putRequest, rangeRequest } from '../../../../test/support/mvcc-requests.ts'
import { createReplicaAddresses } from './replica-addresses.ts'
import { createGroups, type Groups } from './groups.ts'
import { LIMITS } from '../limits.ts'
import { openStorage, type Storage } from '../storage/storage.ts'
import { createTransport } from './transport.ts'

const MEMBERS = [memberId(1n), memberId(2n), memberId(3n)]
const [FIRST, SECOND] = [groupId(1), groupId(2)]

type Host = { readonly groups: Groups; readonly storage: Storage }

function wait<T>(simulation: Simulation, start: (done: (result: Result<T>) => void) => void): T {
  const got: Result<T>[] = []
  start((result) => got.push(result))
  simulation.run({ until: () => got.length > 0 })
  const [result] = got
  assert.ok(result?.ok, JSON.stringify(result))
  return result.value
}

/** Frames are delivered directly, after one millisecond. */
function startHosts(simulation: Simulation): ReadonlyMap<bigint, Host> {
  const hosts = new Map<bigint, Host>()
  const transports = new Map<bigint, ReturnType<typeof createTransport>>()
  for (const self of MEMBERS) {
    const { world } = simulation.process(`s${self}`)
    const storage = wait<Storage>(simulation, (done) => openStorage(world, { dataDirectory: 'data' }, 'memory', done))
    const links: Links = {
      send(to, _lane, parts) {
        const bytes = concatBytes(parts)
        world.clock.setTimer(1, () => {
          const frame = transports.get(to)?.decode(self, bytes)
          if (frame !== undefined) hosts.get(to)?.groups.onFrame(self, frame)
        })
        return 'sent'
      },
      isUp: () => true,
      isIsolated: () => false,
      stats: () => [],
      setPeers() {},
      requireProtocol() {},
      isCongested: () => false,
      pause() {},
      resume() {},
      close() {},
    }
    const transport = createTransport(world, links, () => MEMBERS)
    transports.set(self, transport)
    const groups = createGroups(
      world,
      storage,
      transport,
      () => ({
        of: () => undefined,
        hasReported: () => false,
        inForce() {},
      }),
      { onWrites: () => undefined, onJobOutcomes: () => undefined, distanceTo: () => 1 },
    )
    hosts.set(self, { groups, storage })
    for (const group of [FIRST, SECOND]) {
      const options = {
        group,
        space: spaceId(group),
        self,
        incarnation: 1n,
        bootstrap: MEMBERS.map((id) => ({ id, name: String(id) })),
        raft: { electionTimeoutMs: 1_000, heartbeatIntervalMs: 100, ...LIMITS.raft },
        ...LIMITS.replica,
      }
      groups.serve(wait<Replica>(simulation, (done) => groups.open(options, { onChange() {}, onMembers() {} }, done)))
    }
  }
  return hosts
}

function copiesOf(hosts: ReadonlyMap<bigint, Host>, group: GroupId): Replica[] {
  return [...hosts.values()].flatMap(({ groups }) => groups.get(group) ?? [])
}

function leaderOf(simulation: Simulation, hosts: ReadonlyMap<bigint, Host>, group: GroupId): Replica {
  const leading = (): Replica | undefined => copiesOf(hosts, group).find((copy) => copy.status().role === 'leader')
  simulation.run({ until: () => leading() !== undefined })
  const leader = leading()
  assert.ok(leader)
  return leader
}

function put(simulation: Simulation, replica: Replica, key: string, value: string): number {
  const bytes = PUT_REQUEST.encode(putRequest(key, value))
  const request = { kind: 'put' as const, bytes, session: undefined, deadlineMs: simulation.nowMs + 20_000 }
  return wait<{ readonly revision: number }>(simulation, (done) => replica.propose(request, done)).revision
}

function valueAt(replica: Replica, key: string): string | undefined {
  const cursor = replica.store.read(rangeRequest(key))
  while (!cursor.step(100));
  const result = cursor.result()
  assert.ok(result.ok)
  const response = RANGE_RESPONSE.decode(result.value.body)
  assert.ok(response.ok)
  const [pair] = response.value.kvs
  return pair === undefined ? undefined : text(pair.value)
}

test('two groups share WAL, engine and connections, but have their own keys, revisions and leader', () => {
  const simulation = createSimulation({ seed: 1 })
  const hosts = startHosts(simulation)
  const [first, second] = [leaderOf(simulation, hosts, FIRST), leaderOf(simulation, hosts, SECOND)]
  assert.equal(put(simulation, first, 'a', 'of the first'), 2)
  assert.equal(put(simulation, first, 'b', 'only there'), 3)
  assert.equal(put(simulation, second, 'a', 'of the second'), 2)
  const isEqual = (): boolean =>
    copiesOf(hosts, FIRST).every((copy) => copy.store.revision === 3) &&
    copiesOf(hosts, SECOND).every((copy) => copy.store.revision === 2)
  simulation.run({ until: isEqual })
  for (const copy of copiesOf(hosts, FIRST)) assert.equal(valueAt(copy, 'a'), 'of the first')
  for (const copy of copiesOf(hosts, SECOND)) {
    assert.equal(valueAt(copy, 'a'), 'of the second')
    assert.equal(valueAt(copy, 'b'), undefined)
  }
})

test('a group closed on one server continues elsewhere, without affecting the other group', () => {
  const simulation = createSimulation({ seed: 2 })
  const hosts = startHosts(simulation)
  const [first, second] = [leaderOf(simulation, hosts, FIRST), leaderOf(simulation, hosts, SECOND)]
  const before = first.status().term
  const host = [...hosts.values()].find(({ groups }) => groups.get(SECOND) === second)
  host?.groups.close(SECOND)
  assert.equal(host?.groups.get(SECOND), undefined)
  const next = leaderOf(simulation, hosts, SECOND)
  assert.notEqual(next, second)
  put(simulation, next, 'a', 'after the close')
  assert.equal(first.status().role, 'leader')
  assert.equal(first.status().term, before)
  put(simulation, first, 'a', 'undisturbed')
})

test('messages to or from an earlier replica do not reach the current one', () => {
  const simulation = createSimulation({ seed: 3 })
  const [here, there] = MEMBERS as [MemberId, MemberId]
  const host = startHosts(simulation).get(here)
  assert.ok(host)
  const [earlier, present, other, otherEarlier] = [11n, 12n, 22n, 21n].map(memberId) as [
    MemberId,
    MemberId,
    MemberId,
    MemberId,
  ]
  const group = groupId(3)
  const copies = [
    { id: present, server: here, state: 'stays' as const, reason: 'created' as const },
    { id: other, server: there, state: 'stays' as const, reason: 'created' as const },
  ]
  const record = { number: group, name: 'orders', wanted: 2, version: 1, copies, founders: [] }
  const addresses = createReplicaAddresses({
    group,
    spaces: () => [record],
    removed: () => new Set([earlier, otherEarlier]),
    peers: () => MEMBERS,
  })
  const options = {
    group,
    space: spaceId(group),
    self: present,
    incarnation: 1n,
    bootstrap: [present, other].map((id) => ({ id, name: String(id) })),
    raft: { electionTimeoutMs: 1_000, heartbeatIntervalMs: 100, ...LIMITS.raft },
    ...LIMITS.replica,
  }
  const environment = { addresses, onChange() {}, onMembers() {} }
  const replica = wait<Replica>(simulation, (done) => host.groups.open(options, environment, done))
  host.groups.serve(replica)
  const before = replica.status().term
  const askForVote = (from: MemberId, to: MemberId): number => {
    const vote = { from, to, term: term(before + 5), preVote: false, lastIndex: logIndex(9), lastTerm: term(9) }
    const message = { type: 'vote', ...vote, transfer: true } as const
    host.groups.onFrame(there, { type: 'raft', messages: [{ group, message }] })
    simulation.run({ untilMs: simulation.nowMs + 20 })
    return replica.status().term
  }
  assert.equal(askForVote(other, earlier), before)
  assert.equal(askForVote(otherEarlier, present), before)
  assert.equal(askForVote(other, present), before + 5)
})

test('a server can stop while it erases a group', () => {
  const simulation = createSimulation({ seed: 4 })
  const host = startHosts(simulation).values().next().value
  assert.ok(host)
  const { groups, storage } = host
  let isErased = false
  groups.close(SECOND)
  groups.erase(SECOND, spaceId(SECOND), () => (isErased = true))
  groups.closeAll()
  storage.log.close(() => {})
  simulation.run({ untilMs: simulation.nowMs + 1_000 })
  assert.equal(isErased, false)
  assert.deepEqual(simulation.findings, [])
})
