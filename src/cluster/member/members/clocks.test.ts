/** The estimate of the peers' clocks, when their readings are delayed or their clocks step. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { createTasks } from '../../../platform/tasks/index.ts'
import { createMemberClocks, type ClocksContext, type MemberClocks } from './clocks.ts'

const [SENDER, RECEIVER] = [memberId(1n), memberId(2n)]

/** The receiver's agreed time is its estimate of the sender's clock, because only the sender votes. */
function twoMembers() {
  const simulation = createSimulation({ seed: 1 })
  const link = { isHolding: false, held: [] as number[], senderAheadMs: 0 }
  const { world } = simulation.process('both')
  const senderMs = (): number => world.clock.wallMs() + link.senderAheadMs
  const open = (self: typeof SENDER, wallMs: () => number, send: (wallMs: number) => void): MemberClocks =>
    createMemberClocks({
      world: { clock: { ...world.clock, wallMs } },
      tasks: createTasks(world),
      self,
      home: (() => ({ status: () => ({ config: { voters: [SENDER] } }) })) as unknown as ClocksContext['home'],
      directory: { peers: [RECEIVER], isSparse: () => false, roleOf: () => 'voter', perMember: (map) => map },
      transport: {
        send(_to, frame) {
          if (frame.type === 'clock') send(frame.wallMs)
          return 'sent'
        },
      },
    })
  const receiver = open(
    RECEIVER,
    () => world.clock.wallMs(),
    () => undefined,
  )
  const deliver = (wallMs: number): void => receiver.onPeerClock(SENDER, wallMs)
  open(SENDER, senderMs, (wallMs) => (link.isHolding ? void link.held.push(wallMs) : deliver(wallMs)))
  const wait = (ms: number): void => void simulation.run({ untilMs: simulation.nowMs + ms })
  wait(5_000)
  return {
    link,
    deliver,
    wait,
    errorMs: (): number => Math.round(Math.abs((receiver.agreedMs() ?? 0) - senderMs()) / 10) * 10,
  }
}

test('readings that a partition held back do not set the agreed time back', () => {
  const { link, deliver, wait, errorMs } = twoMembers()
  link.isHolding = true
  wait(35_000)
  assert.equal(link.held.length, 3)
  for (const wallMs of link.held) {
    deliver(wallMs)
    assert.equal(errorMs(), 0)
  }
})

test('a clock that steps either way is believed within two polls', () => {
  const { link, wait, errorMs } = twoMembers()
  for (const aheadMs of [-60_000, 3_600_000, 0]) {
    link.senderAheadMs = aheadMs
    wait(2_100)
    assert.equal(errorMs(), 0, `${aheadMs} ms ahead`)
  }
})
