/**
 * Random interleavings of joins, promotions, drains, placements and removals through the real leader's rules. Proposals
 * are made from any earlier view and repeated, and entries are applied late.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { EMPTY, LEVELS, logIndex, memberId, ok, spaceId, term, type MemberId } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { membersOf, type Config, type RaftStatus } from '../../../raft/index.ts'
import type { MemberChange, SpaceChange } from '../../../protocol/wire/index.ts'
import { encodeCommand, encodeMemberChange, encodeSpaceChange } from '../../../protocol/wire/index.ts'
import { openCatalogue } from '../spaces/catalogue.ts'
import { checkPlacement } from '../spaces/placement-check.ts'
import { createMemberChanges } from './member-changes.ts'
import { checkMemberEntry } from './member-entries.ts'
import { createMembers } from './members.ts'

const HOME = spaceId(1)
const LEADER = memberId(1n)
const NO_CURSOR = { next: () => false, seek: () => false, key: EMPTY, value: EMPTY, close() {} }
const NO_READER: EngineReader = { get: () => undefined, scan: () => NO_CURSOR }
const NO_WRITER = { put() {}, remove() {} } as unknown as EngineWriter
const NO_USERS = { user: () => undefined, rootPasswordHash: () => undefined }
const ACTIONS = ['join', 'enlist', 'remove', 'drain', 'undrain', 'create', 'apply', 'apply'] as const

const commandOf = (kind: 'member' | 'space', body: Uint8Array): Uint8Array =>
  encodeCommand({
    kind,
    space: HOME,
    server: LEADER,
    incarnation: 1n,
    sequence: 1,
    completedBelow: 1,
    session: undefined,
    body,
  })

function openLog() {
  const level = LEVELS.dataServers
  let config: Config = { voters: [LEADER], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false, level }
  const [members, catalogue] = [createMembers(HOME), openCatalogue(NO_READER, HOME)]
  members.apply({ type: 'bootstrap', members: [{ id: LEADER, name: 'S1' }] }, config, NO_WRITER)
  const log: (() => void)[] = []
  const applier = { members, catalogue, isKnown: () => false, appliedIndex: logIndex(0), appliedTerm: term(1) }
  let configIndex = 0
  let proposed: MemberChange
  const leader = createMemberChanges({
    self: LEADER,
    electionTimeoutMs: 1_000,
    raft: {
      status: () =>
        ({ role: 'leader', term: 1, config, configIndex, commit: log.length, progress: [] }) as unknown as RaftStatus,
    },
    applier,
    nowMs: () => 10_000,
    levelOf: () => level,
    hasReportedLevel: () => true,
    isSpaceGroup: false,
    mayHaveBlobs: () => false,
    step(input) {
      const change = proposed
      if (input.type === 'changeConfig') {
        const next = (config = { ...config, ...input.change })
        configIndex = log.push(() => members.apply(change, next, NO_WRITER))
      } else log.push(() => checkMemberEntry(change, applier) ?? members.applyEntry(change, NO_WRITER))
      return ok({ firstIndex: logIndex(log.length) } as never)
    },
    proposeOwn() {},
  })
  leader.onLeadership(true, 0)
  return {
    members,
    catalogue,
    changeMembers(change: MemberChange): string {
      proposed = change
      const result = leader.propose(commandOf('member', encodeMemberChange(change)))
      return result.ok ? 'appended' : result.error.message
    },
    changeCatalogue(change: SpaceChange): void {
      if (leader.checkNewReplicas(commandOf('space', encodeSpaceChange(change))) !== undefined) return
      const apply = () =>
        checkPlacement(change, catalogue, members) ?? catalogue.apply(change, NO_WRITER, NO_USERS, level)
      leader.onCatalogueAppended(log.push(apply))
    },
    applyNext(): void {
      if (applier.appliedIndex === log.length) return
      log[applier.appliedIndex]?.()
      applier.appliedIndex = logIndex(applier.appliedIndex + 1)
    },
  }
}

const join = (id: MemberId): MemberChange => ({
  type: 'join',
  id,
  name: `S${id}`,
  peerUrls: [`http://S${id}:1`],
  voters: 1,
})

test('no order of changes removes a server with a replica, or promotes a removed one', () => {
  const steps = fc.array(fc.tuple(fc.constantFrom(...ACTIONS), fc.constantFrom(2n, 3n).map(memberId)), {
    minLength: 40,
    maxLength: 80,
  })
  let removals = 0
  const property = fc.property(steps, (all) => {
    const { members, catalogue, changeMembers, changeCatalogue, applyNext } = openLog()
    for (const [at, [action, id]] of all.entries()) {
      const copies = [{ id: memberId(BigInt(100 + at)), server: id, state: 'stays', reason: 'created' }] as const
      if (action === 'apply') for (let n = 0; n <= at % 4; n++) applyNext()
      else if (action === 'join') changeMembers(join(id))
      else if (action === 'enlist' || action === 'remove') changeMembers({ type: action, id })
      else if (action === 'create') changeCatalogue({ type: 'create', name: `space-${at}`, wanted: 1, copies })
      else changeCatalogue({ type: 'drain', server: id, isDrained: action === 'drain' })
      const holders = catalogue.spaces.flatMap((space) => space.copies.map(({ server }) => server))
      for (const server of [...holders, ...membersOf(members.config)]) assert.ok(members.records.has(server))
    }
    removals += members.removed.size
  })
  fc.assert(property, { seed: SEED, numRuns: 1_000 })
  assert.ok(removals > 0, 'no server was ever removed')
})

test('joins do not wait for each other, and cannot starve a change of the configuration', () => {
  const { changeMembers, applyNext } = openLog()
  const [first, second, third] = [2n, 3n, 4n].map(memberId) as [MemberId, MemberId, MemberId]
  assert.deepEqual([first, second].map(join).map(changeMembers), ['appended', 'appended'])
  applyNext()
  assert.match(changeMembers({ type: 'enlist', id: first }), /before it has applied its log/)
  assert.match(changeMembers(join(third)), /has to wait for a pending change/)
  applyNext()
  assert.deepEqual([changeMembers({ type: 'enlist', id: first }), changeMembers(join(third))], ['appended', 'appended'])
})
