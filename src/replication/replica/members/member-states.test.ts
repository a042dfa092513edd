/** The transition table equals what the rules do in random histories, and what the manual prints. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import fc from 'fast-check'
import { EMPTY, LEVELS, memberId, spaceId, type MemberId } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { Config, ConfigChange, PeerProgress } from '../../../raft/index.ts'
import type { MemberChange } from '../../../protocol/wire/index.ts'
import { openCatalogue } from '../spaces/catalogue.ts'
import { checkMemberEntry, isMemberEntry } from './member-entries.ts'
import { nextMemberStep, planChange, type Health } from './member-rules.ts'
import { stateOf, TRANSITIONS } from './member-states.ts'
import { createMembers } from './members.ts'

const NO_CURSOR = { next: () => false, seek: () => false, key: EMPTY, value: EMPTY, close() {} }
const NO_READER: EngineReader = { get: () => undefined, scan: () => NO_CURSOR }
const NO_WRITER = { put() {}, remove() {} } as unknown as EngineWriter
const IDS = Array.from({ length: 9 }, (_, i) => memberId(BigInt(i + 1)))
const FOUNDERS = IDS.slice(0, 3)
const LEADER = memberId(1n)
const TYPES = ['add', 'join', 'promote', 'enlist', 'seat', 'unseat', 'publish', 'remove', 'automatic'] as const

type Action = {
  readonly type: (typeof TYPES)[number]
  readonly id: MemberId
  readonly replaces: MemberId | undefined
  readonly flag: boolean
  readonly holdsData: boolean
}

const anyAction: fc.Arbitrary<Action> = fc.record({
  type: fc.constantFrom(...TYPES),
  id: fc.constantFrom(...IDS.slice(1)),
  replaces: fc.option(fc.constantFrom(...IDS.slice(1)), { nil: undefined, freq: 3 }),
  flag: fc.boolean(),
  holdsData: fc.boolean(),
})

function changeOf({ type, id, replaces, flag }: Action, level: number): MemberChange | undefined {
  const name = `S${id}`
  if (type === 'add') return { type, id, peerUrls: [], isLearner: flag && replaces === undefined, replaces }
  if (type === 'publish') return { type, id, name, peerUrls: [], clientUrls: [], instance: new Uint8Array(16) }
  if (type === 'promote' || type === 'remove') return { type, id }
  if (type === 'automatic' || level < LEVELS.dataServers) return undefined
  if (type === 'join') return { type, id, name, peerUrls: [], voters: 3, replaces: flag ? replaces : undefined }
  return type === 'seat' ? { type, id, replaces, voters: 3 } : { type, id }
}

/** Runs the actions through the rules, and returns each change of a state as `EVENT FROM TO`. */
function transitionsIn(level: number, actions: readonly Action[]): readonly string[] {
  const members = createMembers(spaceId(1))
  const catalogue = { ...openCatalogue(NO_READER, spaceId(1)), spaces: [], drained: new Set(IDS) }
  const observed: string[] = []
  const apply = (
    event: string,
    subject: MemberId | undefined,
    change: MemberChange | undefined,
    next: ConfigChange,
  ) => {
    const config: Config = { ...members.config, ...next }
    const before = IDS.map((id) => stateOf(id, members, members.config))
    members.apply(change, config, NO_WRITER)
    for (const [i, id] of IDS.entries()) {
      const after = stateOf(id, members, config)
      const cause = subject === undefined || id === subject ? event : 'replace'
      if (after !== before[i]) observed.push(`${cause} ${before[i]} ${after}`)
    }
  }
  const founders = FOUNDERS.map((id) => ({ id, name: `S${id}` }))
  apply('bootstrap', undefined, { type: 'bootstrap', members: founders }, { voters: FOUNDERS, learners: [], level })
  members.applyEntry({ type: 'voters', count: 2 }, NO_WRITER)

  for (const action of actions) {
    const { config } = members
    const health = {
      self: LEADER,
      config,
      durableIndex: 0,
      isActive: () => true,
      progressOf: () => ({ state: 'replicate', match: 0 }) as PeerProgress,
      levelOf: () => level,
      isSpaceGroup: action.type === 'remove' && action.flag,
      holdsData: () => action.holdsData,
    } satisfies Health
    const step = action.type === 'automatic' ? nextMemberStep(members, health) : undefined
    if (step?.type === 'takeVote') apply('takeVote', step.change.voters.at(-1), undefined, step.change)
    const change = step?.type === 'propose' ? step.change : changeOf(action, level)
    if (change === undefined || !('id' in change)) continue
    if (change.type === 'join' ? action.flag : isMemberEntry(change, members)) {
      if (checkMemberEntry(change, { members, catalogue }) === undefined) apply(change.type, change.id, change, config)
      continue
    }
    const plan = planChange(change, members, health)
    if (plan.ok) apply(change.type, change.id, change, plan.value)
  }
  return observed
}

test('members change their state only as the transition table says', () => {
  const levels = fc.constantFrom(LEVELS.replacedMembers - 1, LEVELS.dataServers, LEVELS.replacements)
  const histories = fc.tuple(levels, fc.array(anyAction, { minLength: 80, maxLength: 80 }))
  const samples = fc.sample(histories, { numRuns: 400, seed: SEED })
  const observed = new Set(samples.flatMap(([level, actions]) => transitionsIn(level, actions)))
  const rows = TRANSITIONS.map(({ event, from, to }) => from.map((state) => `${event} ${state} ${to}`))
  const unlisted = [...observed].filter((transition) => !rows.flat().includes(transition))
  const unusedRows = rows.filter((row) => !row.some((transition) => observed.has(transition)))
  assert.deepEqual({ unlisted, unusedRows }, { unlisted: [], unusedRows: [] }, `SKEIN_SEED=${SEED}`)
})

test('the manual prints the transition table', () => {
  const manual = readFileSync('docs/internals/raft.md', 'utf8')
  const rows = (manual.split('### Member states')[1] ?? '').split('\n').filter((line) => line.startsWith('| `'))
  const printed = rows.map((row) =>
    row
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  )
  assert.deepEqual(
    printed,
    TRANSITIONS.map(({ event, from, to, when }) => [`\`${event}\``, from.join(', '), to, when]),
  )
})
