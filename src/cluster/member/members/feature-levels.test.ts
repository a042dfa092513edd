/** A call that needs a feature above the floor. Clients take `unimplemented` as final, so a lagging server must not answer it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  err,
  failure,
  FLOOR_LEVEL,
  MAX_SUPPORTED_LEVEL,
  memberId,
  NEWEST_FEATURE,
  ok,
  protocolOf,
  type Done,
} from '../../../platform/base/index.ts'
import { HOME_GROUP } from '../groups/home-group.ts'
import { createLevels, type LevelsContext } from './feature-levels.ts'

const SELF = memberId(1n)
type Given = {
  readonly applied: number
  readonly afterBarrier?: number
  readonly logged?: number
  readonly peer?: number
  readonly isJoining?: true
}

/** Without `afterBarrier`, no leader answers. */
function confirm({ applied, afterBarrier, logged, isJoining, peer = MAX_SUPPORTED_LEVEL }: Given): string {
  const membership = {
    level: applied,
    members: [...(isJoining ? [] : [{ id: SELF }]), { id: memberId(2n), name: 'S2', level: peer }],
  }
  const home = {
    status: () => ({ membership, leader: SELF }),
    linearizable(_untilMs: number, done: Done<void>) {
      membership.level = afterBarrier ?? applied
      done(afterBarrier === undefined ? err(failure('timed-out', 'no quorum')) : ok())
    },
  }
  const levels = createLevels({
    self: SELF,
    home: () => home,
    directory: { perMember: (collection: unknown) => collection },
    links: { requireProtocol() {} },
    identity: { current: { level: applied, joined: true }, change() {} },
    floorLevel: FLOOR_LEVEL,
    electionTimeoutMs: 1_000,
    nowMs: () => 0,
  } as unknown as LevelsContext)
  if (logged !== undefined) levels.ofGroup(HOME_GROUP).inForce(logged)
  let outcome = 'waits'
  levels.confirm(NEWEST_FEATURE, 5_000, (result) => {
    outcome = result.ok ? 'ok' : `${result.error.code}: ${result.error.message}`
  })
  return outcome
}

test('a feature is refused for good only after a read barrier, and with the remedy', () => {
  const applied = FLOOR_LEVEL
  assert.equal(confirm({ applied: MAX_SUPPORTED_LEVEL }), 'ok')
  assert.equal(confirm({ applied, afterBarrier: MAX_SUPPORTED_LEVEL }), 'ok')
  assert.match(confirm({ applied }), /^no-leader/)
  assert.match(confirm({ applied, afterBarrier: applied, logged: MAX_SUPPORTED_LEVEL }), /^too-many-requests/)
  assert.match(confirm({ applied, afterBarrier: applied, isJoining: true }), /^too-many-requests/)
  assert.match(confirm({ applied, afterBarrier: applied }), /^unimplemented: .*skein upgrade finish/)
  assert.match(confirm({ applied, afterBarrier: applied, peer: FLOOR_LEVEL }), /^unimplemented: .*install .* on S2/)
})

test('the level of an old store never lowers the handshake’s limit below the floor', () => {
  const required: number[] = []
  const levels = createLevels({
    directory: { perMember: (collection: unknown) => collection },
    links: { requireProtocol: (lowest: number) => required.push(lowest) },
    identity: { current: { level: 0 }, change() {} },
    nowMs: () => 0,
  } as unknown as LevelsContext)
  for (const level of [0, FLOOR_LEVEL - 1, MAX_SUPPORTED_LEVEL]) levels.ofGroup(HOME_GROUP).inForce(level)
  assert.deepEqual(required, [FLOOR_LEVEL, FLOOR_LEVEL, MAX_SUPPORTED_LEVEL].map(protocolOf))
})
