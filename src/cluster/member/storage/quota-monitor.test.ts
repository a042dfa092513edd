/** Random alarms, sizes and roles: which alarm a server disarms, and when it warns. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { err, failure, ok, type Done } from '../../../platform/base/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { ALARM_ACTION, ALARM_REQUEST, ALARM_TYPE } from '../../../protocol/etcd/index.ts'
import { QuotaMonitor } from './quota-monitor.ts'

const LIMIT_BYTES = 1_200
const [SELF, CONNECTED, DISCONNECTED, REMOVED] = [1n, 2n, 3n, 4n]
const ALARMS = [REMOVED, CONNECTED, SELF, DISCONNECTED].flatMap((memberId) =>
  [ALARM_TYPE.corrupt, ALARM_TYPE.nospace].map((alarm) => ({ memberId, alarm })),
)

function monitoredSpace(autoDisarm: boolean, hasCompactor: boolean) {
  const state = { alarms: ALARMS, usedBytes: 0, leads: false }
  const seen = { warnings: [] as string[], proposals: [] as unknown[], compactions: 0 }
  const unanswered: Done<void>[] = []
  const member = {
    self: SELF,
    world: { clock: manualClock(), diagnostics: { log() {} } },
    settings: { autoDisarm, requestTimeoutMs: 1_000 },
    links: { isUp: (server: bigint) => server !== DISCONNECTED },
    directory: { isSparse: () => false },
    onEvent: ({ code }: { readonly code: string }) => seen.warnings.push(code),
  }
  const replica = {
    alarms: () => state.alarms,
    status: () => ({ role: state.leads ? 'leader' : 'follower' }),
    propose({ bytes }: { readonly bytes: Uint8Array }, done: Done<void>) {
      seen.proposals.push(ALARM_REQUEST.decode(bytes))
      unanswered.push(done)
    },
  }
  const served = { name: 'orders', replica, replicaAt: (server: bigint) => (server === REMOVED ? undefined : {}) }
  const monitor = new QuotaMonitor(member as never, served as never, {
    limitBytes: LIMIT_BYTES,
    usedBytes: () => state.usedBytes,
    measure: (_limitBytes, done) => done(state.usedBytes),
    compactor: hasCompactor ? ({ makeRoom: () => seen.compactions++ } as never) : undefined,
  })
  return { monitor, state, seen, unanswered }
}

function checkMonitor(dice: Dice, reach: Reach): void {
  const [autoDisarm, hasCompactor] = [dice.chance(0.8), dice.chance(0.5)]
  const { monitor, state, seen, unanswered } = monitoredSpace(autoDisarm, hasCompactor)
  const raised = new Set<string>()
  for (let check = 0; check < 40; check++) {
    const lastBytes = state.usedBytes
    state.usedBytes = dice.pick(0, 799, 800, 959, 960, 1_049, 1_050, LIMIT_BYTES)
    state.alarms = dice.subset(ALARMS, 0.2)
    state.leads = dice.chance(0.5)
    const expected: typeof seen = { warnings: [], proposals: [], compactions: 0 }

    const expectWarning = (code: string, isDue: boolean, isOver = !isDue): void => {
      if (isDue && !raised.has(code)) expected.warnings.push(code)
      if (isDue) raised.add(code)
      if (isOver) raised.delete(code)
    }
    const lastingBytes = hasCompactor ? Math.min(lastBytes, state.usedBytes) : state.usedBytes
    const full = state.alarms.filter(({ alarm }) => alarm === ALARM_TYPE.nospace)
    expectWarning('quota-filling', lastingBytes >= 960, lastingBytes < 800)
    expectWarning('quota-exceeded', full.length > 0)
    expectWarning('data-corrupt', full.length < state.alarms.length)

    const own = full.find(({ memberId }) => memberId === SELF || (state.leads && memberId !== CONNECTED))
    if (own !== undefined && autoDisarm && unanswered.length === 0) {
      reach(`alarm of ${own.memberId}`)
      if (state.usedBytes < 1_050) expected.proposals.push(ok({ ...own, action: ALARM_ACTION.deactivate }))
      else if (hasCompactor) expected.compactions++
    }

    monitor.check()
    if (dice.chance(0.6)) unanswered.pop()?.(dice.pick(ok(), err(failure('no-leader', 'there is no leader'))))
    assert.deepEqual(seen, expected)
    Object.assign(seen, { warnings: [], proposals: [], compactions: 0 })
  }
}

test('a server disarms only its own NOSPACE alarm, or as leader that of an absent one, once there is room', async () => {
  const reaches = [SELF, DISCONNECTED, REMOVED].map((server) => `alarm of ${server}`)
  await checkCases({ word: 'quota-monitor', count: 50, reaches }, checkMonitor)
})
