/** Tests which replica moves the invariant accepts, using a hand-built catalogue. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, logIndex, memberId, spaceId } from '../../platform/base/index.ts'
import type { Engine } from '../../storage/engine/index.ts'
import type { Config, RaftBasicStatus, Ready } from '../../raft/index.ts'
import { createMembers, openCatalogue, type ReplicaObserver } from '../../replication/replica/index.ts'
import { encodeCommand, encodeSpaceChange, type SpaceReplica } from '../../protocol/wire/index.ts'
import { createMoves } from './replica-moves.ts'
import { openMemory } from '../../storage/engine/memory.testkit.ts'

const HOME = spaceId(1)
const NO_USERS = { user: () => undefined, rootPasswordHash: () => undefined }
const [LEADER, AWAY, NEXT] = [memberId(1n), memberId(2n), memberId(3n)] as const

const CONFIG = { votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false, level: 1 } as const
const VOTERS = { ...CONFIG, voters: [LEADER, AWAY, NEXT] }

type Case = {
  readonly state: SpaceReplica['state']
  readonly awayMs?: number
  readonly reason?: SpaceReplica['reason']
  /** The latest entry, not yet applied by the new leader, replaces the replica's server. */
  readonly isGivenAway?: boolean
  /** Other servers have applied a placement that the leader has not seen. */
  readonly isOvertaken?: boolean
  /** A leader of this term has appended a move of a second space between the same servers. The present term is 2. */
  readonly otherMoveTerm?: number
}

/** Has a leader replace a replica, and returns the violations. */
function replaced({
  state,
  awayMs = 0,
  reason = 'away',
  isGivenAway = false,
  isOvertaken = false,
  otherMoveTerm,
}: Case): readonly string[] {
  const copy = (id: bigint, server: SpaceReplica['server'], now: SpaceReplica['state']): SpaceReplica => {
    return { id: memberId(id), server, state: now, reason }
  }
  const stays = copy(71n, LEADER, 'stays')
  const create = { type: 'create', name: 'likes', wanted: 2, copies: [stays, copy(72n, AWAY, state)] } as const
  const begun = (): { readonly engine: Engine; readonly members: ReturnType<typeof createMembers> } => {
    const engine = openMemory()
    const members = createMembers(HOME)
    engine.applyBatch(groupId(1), logIndex(1), (writer) => {
      const all = VOTERS.voters.map((id) => ({ id, name: `S${id}` }))
      members.apply({ type: 'bootstrap', members: all }, VOTERS, writer)
      for (const { id, name } of all) {
        const told = { type: 'publish', id, name, peerUrls: [], clientUrls: [], instance: new Uint8Array(16) } as const
        members.apply(told, VOTERS, writer)
      }
      assert.ok(openCatalogue(engine, HOME).apply(create, writer, NO_USERS).ok)
      if (otherMoveTerm === undefined) return
      const other = { ...create, name: 'views', copies: [copy(81n, LEADER, 'stays'), copy(82n, AWAY, 'stays')] }
      assert.ok(openCatalogue(engine, HOME).apply(other, writer, NO_USERS).ok)
    })
    return { engine, members }
  }
  const { engine } = begun()
  const [space, otherSpace] = openCatalogue(engine, HOME).spaces
  assert.ok(space !== undefined)
  const { number, version, wanted } = space
  const copies = [stays, copy(72n, AWAY, 'leaving'), copy(73n, NEXT, 'joining')]
  const command = {
    kind: 'space',
    space: HOME,
    server: LEADER,
    incarnation: 1n,
    sequence: 1,
    completedBelow: 1,
  } as const
  const body = encodeSpaceChange({ type: 'place', number, version, wanted, copies })
  const data = encodeCommand({ ...command, session: undefined, body })

  const problems: string[] = []
  const options = {
    reach: { awayMs: () => awayMs },
    hasLostFiles: () => false,
    wasBusy: () => false,
    wasFull: () => false,
    replaceAfterMs: 600_000,
    electionTimeoutMs: 300,
    nowMs: () => 0,
  }
  const moves = createMoves({ tell: (problem) => problems.push(problem), ...options })
  /** Feeds entries to an observer, with only the fields that the invariant reads. */
  const comes = (observer: ReplicaObserver, entries: readonly object[], config: Config = VOTERS, term = 2): void =>
    observer.ready(
      { entries } as unknown as Ready,
      { role: 'leader', leader: LEADER, term, config } as unknown as RaftBasicStatus,
    )
  const leader = moves.observer()
  comes(leader, [])
  leader.applied(logIndex(1), engine, undefined as never)
  if (isGivenAway) {
    const [former, newer] = [moves.observer(), begun()]
    const successor = memberId(4n)
    const config = { ...VOTERS, learners: [successor] }
    const add = { type: 'add', id: successor, peerUrls: [], isLearner: false, replaces: AWAY } as const
    newer.engine.applyBatch(groupId(1), logIndex(2), (writer) => void newer.members.apply(add, config, writer))
    comes(former, [], config)
    former.applied(logIndex(2), newer.engine, undefined as never)
  }
  if (isOvertaken) {
    const newer = begun().engine
    newer.applyBatch(groupId(1), logIndex(2), (writer) => {
      const place = { type: 'place', number, version, wanted, copies } as const
      assert.ok(openCatalogue(newer, HOME).apply(place, writer, NO_USERS).ok)
    })
    moves.observer().applied(logIndex(2), newer, undefined as never)
  }
  if (otherSpace !== undefined) {
    const moved = [copy(81n, LEADER, 'stays'), copy(82n, AWAY, 'leaving'), copy(83n, NEXT, 'joining')]
    const place = { type: 'place', number: otherSpace.number, version: otherSpace.version, wanted } as const
    const move = encodeCommand({ ...command, session: undefined, body: encodeSpaceChange({ ...place, copies: moved }) })
    comes(leader, [{ type: 'command', term: otherMoveTerm, data: move }], VOTERS, otherMoveTerm)
  }
  comes(leader, [{ type: 'command', term: 2, data }])
  return problems
}

test('a joining replica may move after 15 seconds of downtime, others only later', () => {
  assert.deepEqual(replaced({ state: 'joining', awayMs: 15_100 }), [])
  assert.deepEqual(replaced({ state: 'stays', awayMs: 600_000 }), [])
  const early = /replica 48 on 2 goes because of "away", which is not the case/
  assert.match(replaced({ state: 'joining', awayMs: 14_000 }).join('\n'), early)
  assert.match(replaced({ state: 'stays', awayMs: 15_100 }).join('\n'), early)
})

test('a replica may leave a server being replaced, even before the new leader has applied that', () => {
  assert.deepEqual(replaced({ state: 'stays', reason: 'drained', isGivenAway: true }), [])
  const untrue = /replica 48 on 2 goes because of "drained", which is not the case/
  assert.match(replaced({ state: 'stays', reason: 'drained' }).join('\n'), untrue)
})

test('a no-op placement by a partitioned leader needs no justification', () => {
  assert.deepEqual(replaced({ state: 'stays', reason: 'created', isOvertaken: true }), [])
  assert.match(replaced({ state: 'stays', reason: 'created' }).join('\n'), /goes because of "created"/)
})

test('moves that a deposed leader appended do not count against those of the next', () => {
  assert.deepEqual(replaced({ state: 'stays', reason: 'balance', otherMoveTerm: 1 }), [])
  const needless = /^moves: of space likes, replica 49 on 3 comes because of "balance"/
  assert.match(replaced({ state: 'stays', reason: 'balance', otherMoveTerm: 2 }).join('\n'), needless)
})
