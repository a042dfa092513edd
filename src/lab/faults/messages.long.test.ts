import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clusterId, concatBytes, groupId, memberId, term } from '../../platform/base/index.ts'
import type { Links } from '../../replication/transport/index.ts'
import { LIMITS } from '../../cluster/member/index.ts'
import { decodePeerFrame, encodePeerFrame } from '../../protocol/wire/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { checkOf, createSimulation, drawsOf, type FaultPlan, type ScenarioRunOptions, scenarioOf } from '../index.ts'
import { createSimMessages, type MessageEffect } from '../message-faults.ts'

const [ONE, TWO] = [memberId(1n), memberId(2n)]

/**
 * Sends 100 heartbeats from member 1 to member 2, one each millisecond. Returns the numbers of those that member 2
 * gets, and the types of the messages that member 1 gets.
 */
function heardOf100(effect: MessageEffect): { readonly heard: readonly number[]; readonly told: readonly string[] } {
  const simulation = createSimulation({ seed: 1 })
  const [heard, told] = [[] as number[], [] as string[]]
  const messages = createSimMessages(drawsOf(1, 'messages', 'two'))
  const linksOf = (name: string, self: typeof ONE, onFrame: (bytes: Uint8Array) => void): Links => {
    const { world } = simulation.process(name)
    const { links, accept } = messages.createLinks(
      world,
      {
        ...LIMITS.links,
        lowestProtocol: 1,
        highestProtocol: 1,
        cluster: clusterId(9n),
        self,
        tls: undefined,
        instance: new Uint8Array(16).fill(Number(self)),
        clusterKey: new Uint8Array(32),
      },
      {
        onFrame: (_from, _lane, bytes) => onFrame(bytes),
        onInstance: (_peer, _instance, done) => done(true),
        onUnknownPeer: () => false,
        onUp() {},
        onDown() {},
        onDrain() {},
        onRemoved() {},
        onInstanceChanged() {},
        onRefused() {},
      },
    )
    world.network.listen(
      `${name}:1`,
      {},
      (connection) => {
        let next: ReturnType<typeof accept> | undefined
        return {
          onData: (bytes) => (next === undefined ? void (next = accept(connection, bytes)) : next.onData(bytes)),
          onDrain: () => next?.onDrain(),
          onClose: (why) => next?.onClose(why),
        }
      },
      () => {},
    )
    return links
  }
  const typesOf = (bytes: Uint8Array) => {
    const frame = decodePeerFrame(bytes)
    assert.ok(frame.ok && frame.value.type === 'raft')
    return frame.value.messages.map(({ message }) => message)
  }
  const one = linksOf('one', ONE, (bytes) => void told.push(...typesOf(bytes).map(({ type }) => type)))
  const two = linksOf('two', TWO, (bytes) => {
    for (const message of typesOf(bytes)) if (message.type === 'heartbeat') heard.push(message.round)
  })
  one.setPeers([{ id: TWO, address: 'two:1', instance: undefined }])
  two.setPeers([{ id: ONE, address: 'one:1', instance: undefined }])
  simulation.run({ untilMs: 500 })
  assert.ok(one.isUp(TWO, 'control'))
  messages.impair(effect)
  for (let round = 0; round < 100; round++) {
    simulation.at(500 + round, () => {
      const message = { type: 'heartbeat', from: ONE, to: TWO, term: term(1), commit: 0, round, promiseMs: 0 } as never
      one.send(TWO, 'control', [
        concatBytes(encodePeerFrame({ type: 'raft', messages: [{ group: groupId(1), message }] })),
      ])
    })
  }
  simulation.run({ untilMs: 2_000 })
  return { heard, told }
}

test('messages are dropped, duplicated, reordered and forged at the given rates', () => {
  const all = Array.from({ length: 100 }, (_, i) => i)
  assert.deepEqual(heardOf100({}).heard, all)
  const lost = heardOf100({ lost: 0.3 }).heard
  assert.ok(lost.length > 50 && lost.length < 90, `${lost.length} of 100`)
  assert.deepEqual(
    lost,
    [...new Set(lost)].sort((a, b) => a - b),
  )
  const repeated = heardOf100({ repeated: 0.3 }).heard
  assert.ok(repeated.length > 110 && repeated.length < 150, `${repeated.length} of 100`)
  assert.deepEqual([...new Set(repeated)], all)
  const late = heardOf100({ late: 0.3, latestMs: 200 }).heard
  assert.notDeepEqual(late, all)
  assert.deepEqual(
    [...late].sort((a, b) => a - b),
    all,
  )
  const lied = heardOf100({
    listener: (heard) =>
      heard.type === 'heartbeat'
        ? [{ type: 'heartbeatReply', from: TWO, to: ONE, term: heard.term, round: heard.round, isPromised: false }]
        : undefined,
  })
  assert.deepEqual([lied.heard.length, lied.told.length], [0, 100])
})

const kvRun = async (plan: FaultPlan, servers: number, durationMs: number, onLog?: ScenarioRunOptions['onLog']) => {
  // A cluster does not recover from a Byzantine server, so the run must not wait for that.
  const isHopeless = plan.some(({ kind }) => kind === 'liar')
  const kv = scenarioOf('kv')
  assert.ok(kv !== undefined)
  const runOptions = { yieldMacrotask, ...(onLog && { onLog }) }
  return kv.run({ ...kv.draw(3, { servers, clients: 1, durationMs, isHopeless }), plan }, runOptions)
}

test('a cluster tolerates lost, duplicated and reordered messages', async () => {
  const plan: FaultPlan = [
    { kind: 'lost-messages', atMs: 1_000, untilMs: 2_000, params: { chance: 0.2 } },
    { kind: 'repeated-messages', atMs: 1_500, untilMs: 2_500, params: { chance: 0.5 } },
    { kind: 'late-messages', atMs: 2_000, untilMs: 3_000, params: { chance: 0.3, latestMs: 100 } },
  ]
  const run = await kvRun(plan, 3, 3_050)
  assert.deepEqual(run.problems, [])
  assert.deepEqual(run.faults, { 'lost-messages': 1, 'repeated-messages': 1, 'late-messages': 1 })
  assert.ok(run.answered > 40, `${run.answered} answers`)
})

test('a Byzantine server breaks the cluster, and the checkers detect it', async () => {
  // A run is the same up to its first fault. So this run, which has none, shows who will lead when the fault comes.
  let leader = 0
  await kvRun([], 3, 1_500, (name, atMs, _level, event, fields) => {
    if (atMs < 1_500 && event === 'raft-change' && fields?.['role'] === 'leader') leader = Number(name.slice(1)) - 1
  })
  const [behind, liar] = [(leader + 1) % 3, (leader + 2) % 3]
  const cut = { mode: 'hold', direction: 'both' } as const
  const plan = (lie: 'votes-for-all' | 'keeps-nothing'): FaultPlan => [
    { kind: 'liar', atMs: 1_500, params: { target: liar, lie } },
    // One server misses the entries on which the leader and the liar agree.
    { kind: 'isolate', atMs: 1_600, untilMs: 3_000, params: { targets: [behind], ...cut } },
    // Then the leader is cut off. The server that is behind asks for votes before the liar does, because its clock
    // leaps.
    { kind: 'isolate', atMs: 3_000, untilMs: 5_000, params: { targets: [leader], ...cut } },
    { kind: 'clock-leap', atMs: 3_050, params: { targets: [behind], byMs: 1_000 } },
  ]
  for (const [lie, check] of [
    ['keeps-nothing', 'raft commit-rule'],
    ['votes-for-all', 'raft leader-complete'],
  ] as const) {
    const run = await kvRun(plan(lie), 3, 5_500)
    assert.ok(run.problems.map(checkOf).includes(check), `${lie}: ${run.problems.join('\n')}`)
  }
})
