/** The fence of a deletion against random confirmations, rival fences, later deletions and failures of the home group. */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../platform/base/cases.testkit.ts'
import { err, failure, groupId, ok, type Done, type Result } from '../../platform/base/index.ts'
import { createTasks } from '../../platform/tasks/index.ts'
import { manualClock } from '../../platform/world/manual-clock.testkit.ts'
import { encodeSpaceChange } from '../../protocol/wire/index.ts'
import { afterFence } from './deletion-fence.ts'
import { spaceElectionTimeoutMs } from './group-options.ts'

const SELF = 1n
const SETTINGS = { electionTimeoutMs: 1_000, requestTimeoutMs: 5_000 }
const LEASE_MS = spaceElectionTimeoutMs(SETTINGS as never)
const POLL_MS = 10
const NO_LEADER = err(failure('no-leader', 'the home group has no leader'))

/** `safeMs` is when the last lease of its space has expired, as far as the fence can know. */
type Tombstone = { readonly number: number; readonly servers: readonly bigint[]; confirmed: number; safeMs: number }

function checkFence(dice: Dice, reach: Reach): void {
  const clock = manualClock()
  const callDeadlineMs = clock.monotonicMs() + dice.pick(200, Infinity)
  const tombstoneOf = (number: number): Tombstone => {
    const servers = dice.subset([SELF, 2n, 3n, 4n], 0.7)
    return { number, servers, confirmed: Number(servers.includes(SELF)), safeMs: 0 }
  }
  let tombstone: Tombstone | undefined = tombstoneOf(1)
  let [dueMs, hasFailed] = [clock.monotonicMs(), false]
  const unlessFailing = (): Result<void> => {
    hasFailed ||= dice.chance(0.1)
    return hasFailed ? NO_LEADER : ok()
  }
  /** The name is free, and is then perhaps created and deleted again. */
  const remove = (number: number): void => {
    if (tombstone?.number !== number) return
    tombstone = dice.chance(0.3) ? tombstoneOf(number + 1) : undefined
    dueMs = clock.monotonicMs()
  }
  const refreshPeer = (_peer: unknown, deadlineMs: number, onRefreshed: () => void): void => {
    const fenced = tombstone ?? assert.fail('there is nothing to fence')
    const extend = (): void => {
      fenced.safeMs = clock.monotonicMs() + LEASE_MS
      if (fenced === tombstone) dueMs = fenced.confirmed === fenced.servers.length ? clock.monotonicMs() : fenced.safeMs
    }
    extend()
    // Until it confirms, a server may renew the lease of one that never does.
    const confirm = (): void => (fenced.confirmed++, extend(), onRefreshed())
    if (dice.chance(0.7)) clock.setTimer(dice.between(1, deadlineMs - clock.monotonicMs() - 1), confirm)
  }
  const propose = ({ bytes }: { readonly bytes: Uint8Array }, done: Done<void>): void => {
    // One poll to notice a rival's fence, and one for the next tombstone.
    assert.ok(clock.monotonicMs() <= dueMs + 2 * POLL_MS, 'it waits no longer than it must')
    const current = tombstone
    const isCurrent =
      current &&
      Buffer.from(encodeSpaceChange({ type: 'fenced', name: 'a', number: groupId(current.number) })).equals(bytes)
    const result = unlessFailing()
    if (isCurrent === true) {
      const isConfirmed = current.confirmed === current.servers.length
      assert.ok(isConfirmed || (current.safeMs > 0 && clock.monotonicMs() >= current.safeMs), 'a lease may be valid')
      reach(`${isConfirmed ? 'confirmed' : 'waited out'} ${current.number}`)
      if (result.ok) remove(current.number)
    }
    done(result)
  }
  const home = {
    linearizable(untilMs: number, done: Done<void>) {
      assert.equal(untilMs, Math.min(callDeadlineMs, clock.monotonicMs() + SETTINGS.requestTimeoutMs))
      done(unlessFailing())
    },
    tombstoneOf: () => tombstone,
    propose,
  }
  const member = {
    self: SELF,
    world: { clock, diagnostics: { log() {} } },
    settings: SETTINGS,
    directory: { addressOf: () => 'peer:1', nameOf: String },
    tasks: createTasks({ clock, random: dice as never }),
  }
  if (dice.chance(0.4)) clock.setTimer(dice.between(1, LEASE_MS), () => remove(1))
  const deleted = dice.pick(ok(), err(failure('space-unknown', 'it is gone')))
  const results: unknown[] = []
  afterFence<void>({ home, member, refreshPeer } as never, 'a', callDeadlineMs, (result) => {
    if (!hasFailed) assert.equal(tombstone, undefined, 'the name is free')
    results.push(result === deleted ? 'as deleted' : !result.ok && result.error.code)
  })(deleted)
  clock.advance(30 * LEASE_MS)
  assert.deepEqual(results, [hasFailed ? 'outcome-unknown' : 'as deleted'])
}

test('a name is free only once each server has confirmed, or one lease after the last that did', async () => {
  const reaches = ['confirmed 1', 'waited out 1', 'confirmed 2', 'waited out 2']
  await checkCases({ word: 'fence-model', count: 200, reaches }, checkFence)
})
