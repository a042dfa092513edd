/** Whether a server stops on evidence of a lost disk, and what it then records about its directory. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ok } from '../../../platform/base/index.ts'
import type { Member } from '../../../protocol/etcd/index.ts'
import type { MemberState } from '../member.ts'
import { createFormerSelfCheck, stopIfBlank, stopIfFoundedAgain } from './lost-disk.ts'

/** The second of three embedded founders, just after its first start. */
const EMPTY_FOUNDER = {
  isEmbedded: true,
  isData: false,
  joined: false,
  founders: 3,
  incarnation: 1n,
  upMs: 0,
  awaitsFounders: true,
  hasHostedReplicas: false,
  authRevision: 1,
  spaces: 0,
  revision: 1 as number | undefined,
  isClosed: false,
}
type Given = Partial<typeof EMPTY_FOUNDER>
const MAY_HAVE_DATA: readonly Given[] = [
  { revision: 2 },
  { revision: undefined },
  { awaitsFounders: false },
  { hasHostedReplicas: true },
  { authRevision: 2 },
  { spaces: 1 },
  { isData: true },
]

function outcomeOf(given: Given, evidence: (member: MemberState) => unknown): string {
  const it = { ...EMPTY_FOUNDER, ...given }
  let [outcome, recorded] = ['runs', 'until restart']
  const member = {
    self: 2n,
    startedMs: 50_000,
    isClosed: it.isClosed,
    isLeaving: false,
    options: it,
    world: { clock: { monotonicMs: () => 50_000 + it.upMs }, diagnostics: { log() {} } },
    homeReplica: () =>
      it.revision === undefined
        ? undefined
        : { status: () => it, auth: { revision: it.authRevision }, spaces: () => Array.from({ length: it.spaces }) },
    directory: { knows: (id: bigint) => id <= 3n },
    identity: {
      current: { ...it, member: 2n, instance: Uint8Array.of(2), bootstrap: Array.from({ length: it.founders }) },
      change({ lostDisk, isBlank }: Record<string, boolean>, done: (saved: unknown) => void) {
        assert.equal(lostDisk, true)
        recorded = isBlank === true ? 'as blank' : 'for good'
        done(ok())
      },
    },
    onEvent: () => (outcome = `stops ${recorded}`),
  }
  evidence(member as unknown as MemberState)
  return outcome
}

/** Another founder's member list, with each member's instance id. */
const listing = (instances: Record<number, number | undefined>) => (member: MemberState) =>
  createFormerSelfCheck(member).onMembers(
    Object.entries(instances).map(([id, n]) => ({ id: BigInt(id), instance: n && Uint8Array.of(n) }) as Member),
  )

test('a directory that may have data is never recorded as blank, which would let it be replaced', () => {
  for (const evidence of [stopIfBlank, stopIfFoundedAgain, listing({ 1: 1, 2: 9 }), listing({ 1: 1, 3: 3 })]) {
    assert.equal(outcomeOf({}, evidence), 'stops as blank')
    assert.equal(outcomeOf({ isEmbedded: false }, evidence), 'runs')
    for (const given of MAY_HAVE_DATA) assert.notEqual(outcomeOf(given, evidence), 'stops as blank')
  }
})

test('one peer’s rejection stops no server with data', () => {
  const rejected = (member: MemberState) => assert.equal(stopIfBlank(member), member.isLeaving)
  assert.equal(outcomeOf({}, rejected), 'stops as blank')
  for (const given of MAY_HAVE_DATA) assert.equal(outcomeOf(given, rejected), 'runs')
})

test('a stranger’s report stops a sole founder at any time, and others only in their probation', () => {
  const old = { incarnation: 2n, upMs: 30_000 }
  assert.equal(outcomeOf({ ...old, founders: 1, isEmbedded: false }, stopIfFoundedAgain), 'stops for good')
  assert.equal(outcomeOf({ upMs: 29_999, revision: 2 }, stopIfFoundedAgain), 'stops for good')
  for (const given of [{ incarnation: 2n }, { upMs: 30_000 }, { joined: true, founders: 1 }])
    assert.equal(outcomeOf(given, stopIfFoundedAgain), 'runs')
})

test('a founder with data stops only if another has taken its place, and keeps its directory usable', () => {
  const withData = { revision: 2 }
  for (const given of [{}, withData])
    for (const list of [{}, { 1: 1, 2: 2, 4: 4 }, { 1: 1, 2: undefined }])
      assert.equal(outcomeOf(given, listing(list)), 'runs')
  assert.equal(outcomeOf(withData, listing({ 1: 1, 3: 3 })), 'runs')
  assert.equal(outcomeOf(withData, listing({ 1: 1, 3: 3, 4: 4 })), 'stops until restart')
  assert.equal(outcomeOf(withData, listing({ 1: 2, 2: 9 })), 'stops until restart')
})

test('only a founder that its peers have not confirmed compares itself', () => {
  const replaced = listing({ 2: 9 })
  assert.equal(outcomeOf({}, replaced), 'stops as blank')
  for (const given of [{ joined: true }, { awaitsFounders: false }, { isClosed: true, revision: 2 }])
    assert.equal(outcomeOf(given, replaced), 'runs')
})
