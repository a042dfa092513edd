import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, logIndex, type MemberId, memberId, spaceId, term } from '../../platform/base/index.ts'
import { openMemoryEngine } from '../../storage/engine/index.ts'
import { createSimulation, type SimDisk } from '../../lab/index.ts'
import { openLog } from '../../storage/wal/index.ts'
import type { RaftMessage } from '../../raft/index.ts'
import { openReplica } from './replica.ts'
import type { Replica } from './types.ts'

const GROUP = groupId(1)
const [SELF, LEADER, OTHER] = [memberId(1n), memberId(2n), memberId(3n)]
const FAR_MS = 1_000_000
const MIB = 1_048_576

/** Opens a single replica of a group with these voters, and collects what it sends. */
function open(
  voters: readonly MemberId[],
  electionTimeoutMs: number,
): {
  readonly replica: Replica
  readonly disk: SimDisk
  readonly sent: RaftMessage[]
  readonly turn: (act: (replica: Replica) => void) => void
} {
  const simulation = createSimulation({ seed: 1 })
  const { world, disk } = simulation.process('S1')
  const sent: RaftMessage[] = []
  let replica: Replica | undefined
  const nothing = (): void => {}
  openMemoryEngine(
    world,
    {
      directory: 'engine',
      checkpointBytes: MIB,
      checkpointDelayMs: 1000,
      maxOverlayBytes: MIB,
      onPressure: nothing,
      onDurable: nothing,
    },
    (engine) => {
      assert.ok(engine.ok)
      openLog(
        world,
        { directory: 'log', segmentBytes: MIB, markerDelayMs: 50, fullRetryMs: 500, onFull: nothing },
        (log) => {
          assert.ok(log.ok)
          openReplica(
            world,
            {
              group: GROUP,
              space: spaceId(1),
              self: SELF,
              incarnation: 1n,
              raft: {
                electionTimeoutMs,
                heartbeatIntervalMs: electionTimeoutMs / 10,
                preVote: true,
                checkQuorum: true,
                maxDriftPpm: 0,
                maxAppendBytes: MIB,
                maxInflightMessages: 16,
                maxInflightBytes: MIB,
                maxUncommittedBytes: MIB,
                maxTailBytes: MIB,
              },
              bootstrap: voters.map((id) => ({ id, name: String(id) })),
              keepEntries: 64,
              maxHeldLogBytes: MIB,
              maxPendingProposals: 16,
              maxPendingBytes: MIB,
              maxPendingReads: 16,
              snapshotTimeoutMs: 1000,
            },
            {
              log: log.value,
              engine: engine.value,
              transport: {
                sendRaft: (_to, message) => void sent.push(message),
                sendControl: () => 'sent',
                sendBulk: () => 'sent',
              },
              recovered: undefined,
              onMembers() {},
              onChange: nothing,
            },
            (opened) => {
              assert.ok(opened.ok)
              replica = opened.value
            },
          )
        },
      )
    },
  )
  simulation.run({ untilMs: 1000, until: () => replica !== undefined })
  assert.ok(replica !== undefined)
  const live = replica
  return {
    replica: live,
    disk,
    sent,
    turn(act) {
      // This time is enough for everything that the turn causes, and much shorter than every timeout.
      const atMs = simulation.nowMs + 5
      world.clock.setTimer(1, () => act(live))
      simulation.run({ untilMs: atMs })
    },
  }
}

test('reads blocked by the ReadIndex round limit are sent as soon as a round completes', () => {
  const { sent, turn } = open([SELF, LEADER, OTHER], FAR_MS)
  const envelope = { from: LEADER, to: SELF, term: term(1) }
  turn((replica) => replica.onRaft({ ...envelope, type: 'heartbeat', commit: logIndex(0), round: 0, promiseMs: 0 }))
  const answered: string[] = []
  for (const name of ['a', 'b', 'c'])
    turn((replica) => replica.linearizable(FAR_MS, (result) => answered.push(`${name} ${result.ok}`)))
  const asked = (): readonly number[] =>
    sent.flatMap((message) => (message.type === 'readIndex' ? [message.context] : []))
  assert.equal(asked().length, 2)
  // Both ReadIndex responses arrive in one turn, and no other event follows soon.
  turn((replica) => {
    for (const context of asked())
      replica.onRaft({ ...envelope, type: 'readIndexReply', context, index: logIndex(0), refused: false })
  })
  assert.deepEqual(answered, ['a true', 'b true'])
  assert.equal(asked().length, 3)
})

test('requests to a sole voter wait until its vote is durable', () => {
  const { disk, turn } = open([SELF], 10)
  const repair = disk.impair({ stalled: true })
  const answered: boolean[] = []
  const ask = (replica: Replica): void => replica.linearizable(FAR_MS, ({ ok }) => answered.push(ok))
  const wait = (): void => {
    for (let turns = 0; turns < 40; turns++) turn(() => {})
  }
  turn(ask)
  wait()
  turn(ask)
  wait()
  assert.deepEqual(answered, [])
  repair()
  wait()
  assert.deepEqual(answered, [true, true])
})
