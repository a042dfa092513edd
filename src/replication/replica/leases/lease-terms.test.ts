/** In a single-member group: a leader's lease entries are valid only in its own term. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, memberId, type Result, spaceId, term } from '../../../platform/base/index.ts'
import { type Engine, openMemoryEngine } from '../../../storage/engine/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { openLog, type WriteAheadLog } from '../../../storage/wal/index.ts'
import { encodeLeaseCheckpoints, encodeLeaseExpiry, type CommandKind } from '../../../protocol/wire/index.ts'
import { LEASE_GRANT_REQUEST } from '../../../protocol/etcd/index.ts'
import { openReplica, type Replica } from '../index.ts'

const SELF = memberId(1n)

function leading(): { readonly replica: Replica; readonly say: (kind: CommandKind, bytes: Uint8Array) => string } {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('s')
  const wait = <T>(start: (done: (result: Result<T>) => void) => void): Result<T> => {
    const got: Result<T>[] = []
    start((result) => got.push(result))
    simulation.run({ until: () => got.length > 0 })
    const [result] = got
    assert.ok(result !== undefined)
    return result
  }
  const must = <T>(result: Result<T>): T => {
    assert.ok(result.ok)
    return result.value
  }
  const bounds = { checkpointBytes: 1e6, checkpointDelayMs: 1e6, maxOverlayBytes: 1e6 }
  const engine = must(
    wait<Engine>((done) =>
      openMemoryEngine(world, { directory: 'engine', ...bounds, onPressure() {}, onDurable() {} }, done),
    ),
  )
  const log = must(
    wait<WriteAheadLog>((done) =>
      openLog(world, { directory: 'log', segmentBytes: 1e6, markerDelayMs: 50, fullRetryMs: 500, onFull() {} }, done),
    ),
  )
  const none = (): 'down' => 'down'
  const replica = must(
    wait<Replica>((done) =>
      openReplica(
        world,
        {
          group: groupId(1),
          space: spaceId(1),
          self: SELF,
          incarnation: 1n,
          keepEntries: 100,
          bootstrap: [{ id: SELF, name: 's' }],
          raft: {
            electionTimeoutMs: 1_000,
            heartbeatIntervalMs: 100,
            preVote: true,
            checkQuorum: true,
            maxDriftPpm: 0,
            maxAppendBytes: 1e6,
            maxInflightMessages: 16,
            maxInflightBytes: 1e6,
            maxUncommittedBytes: 1e6,
            maxTailBytes: 1e6,
          },
          maxHeldLogBytes: 1e6,
          maxPendingProposals: 100,
          maxPendingBytes: 1e6,
          maxPendingReads: 100,
          snapshotTimeoutMs: 30_000,
        },
        {
          log,
          engine,
          recovered: undefined,
          onChange() {},
          onMembers() {},
          transport: { sendRaft() {}, sendControl: none, sendBulk: none },
        },
        done,
      ),
    ),
  )
  simulation.run({ until: () => replica.status().role === 'leader' && replica.status().appliedIndex > 0 })
  return {
    replica,
    say(kind, bytes) {
      const result = wait<unknown>((done) =>
        replica.propose({ kind, bytes, session: undefined, deadlineMs: 1e9 }, done),
      )
      return result.ok ? 'ok' : result.error.code
    },
  }
}

test('an expiry or checkpoint takes effect only in its proposer’s term', () => {
  const { replica, say } = leading()
  const { leases } = replica.store
  assert.equal(say('leaseGrant', LEASE_GRANT_REQUEST.encode({ id: 5n, ttl: 600n })), 'ok')
  const own = replica.status().term
  for (const other of [term(own - 1), term(own + 1)]) {
    assert.equal(say('leaseExpiry', encodeLeaseExpiry({ term: other, ids: [5n] })), 'not-leader')
    const checkpoints = [{ id: 5n, remaining: 1 }]
    assert.equal(say('leaseCheckpoints', encodeLeaseCheckpoints({ term: other, checkpoints })), 'not-leader')
    assert.deepEqual(leases.get(5n), { id: 5n, ttl: 600, remaining: 0 })
  }
  const checkpoints = [{ id: 5n, remaining: 300 }]
  assert.equal(say('leaseCheckpoints', encodeLeaseCheckpoints({ term: own, checkpoints })), 'ok')
  assert.equal(leases.get(5n)?.remaining, 300)
  assert.equal(say('leaseExpiry', encodeLeaseExpiry({ term: own, ids: [5n] })), 'ok')
  assert.equal(leases.get(5n), undefined)
})
