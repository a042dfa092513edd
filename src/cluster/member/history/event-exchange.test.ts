/** Event histories converge after restarts and file corruption. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId, type MemberId } from '../../../platform/base/index.ts'
import { createSimulation, type SimProcess } from '../../../lab/index.ts'
import { createTasks } from '../../../platform/tasks/index.ts'
import { yieldMacrotask } from '../../../platform/world/node/index.ts'
import { createEventExchange, type EventExchange } from './event-exchange.ts'
import { createEventHistory, type EventHistory } from './event-history.ts'

/** Well below the one-minute anti-entropy interval. */
const SOON_MS = 1_000

type Side = { readonly id: MemberId; readonly eventHistory: EventHistory; readonly exchange: EventExchange }
type Stage = {
  /** Starts an incarnation of a server, with no connections. */
  readonly open: (machine: SimProcess, run: number) => Side
  readonly connect: (one: Side, other: Side) => void
  readonly disconnect: (one: Side, other: Side) => void
  readonly machines: readonly [SimProcess, SimProcess]
  readonly sleep: (ms: number) => Promise<void>
}

function stage(name: string, act: (stage: Stage) => Promise<void>): void {
  test(name, async () => {
    const simulation = createSimulation({ seed: 1, yieldMacrotask })
    const machines = [simulation.process('S1'), simulation.process('S2')] as const
    const connected = new Map<MemberId, Side>()
    const open = (machine: SimProcess, run: number): Side => {
      const { world } = machine
      const id = memberId(BigInt(machines.indexOf(machine) + 1))
      const exchange = createEventExchange({
        self: memberId(99n),
        directory: { isSparse: () => false, roleOf: () => 'voter' },
        tasks: createTasks(world),
        transport: {
          send(to, frame) {
            const other = connected.get(to)
            if (other === undefined || !connected.has(id)) return 'down'
            if (frame.type === 'pastKnown' || frame.type === 'pastEvents') other.exchange.onFrame(id, frame)
            return 'sent'
          },
        },
        eventHistory: () => eventHistory,
      })
      const eventHistory = createEventHistory({
        world,
        directory: 'data',
        name: machine.name,
        run: `${id}.${run}`,
        agreedMs: () => world.clock.wallMs(),
        onRecorded: exchange.push,
      })
      eventHistory.record({ type: 'started' })
      return { id, eventHistory, exchange }
    }
    await simulation.runAsync(async () => {
      for (const { world } of machines)
        await new Promise<void>((done) => world.disk.makeDirectory('data', () => done()))
      await act({
        machines,
        open,
        connect(one, other) {
          for (const side of [one, other]) connected.set(side.id, side)
          one.exchange.onUp(other.id)
          other.exchange.onUp(one.id)
        },
        disconnect(one, other) {
          connected.clear()
          one.exchange.onDown(other.id)
          other.exchange.onDown(one.id)
        },
        sleep: async (ms) => simulation.sleep(ms),
      })
    })
  })
}

const eventsOf = ({ eventHistory }: Side): readonly string[] =>
  eventHistory
    .since()
    .events.map(({ run, number, type }) => `${run} ${number} ${type}`)
    .toSorted()

stage('a server that is connected before it has read its file lacks nothing, and neither do others', async (it) => {
  const { machines, open, connect, disconnect, sleep } = it
  const one = open(machines[0], 1)
  const other = open(machines[1], 1)
  await sleep(SOON_MS)
  connect(one, other)
  await sleep(SOON_MS)
  disconnect(one, other)
  one.eventHistory.record({ type: 'away', server: 'S2', sinceMs: 0 })
  other.eventHistory.record({ type: 'away', server: 'S1', sinceMs: 0 })
  await sleep(SOON_MS)
  machines[1].crash({ keepWrites: true, silent: false })
  machines[1].restart()
  const restarted = open(machines[1], 2)
  connect(one, restarted)
  one.eventHistory.record({ type: 'back', server: 'S2' })
  await sleep(SOON_MS)
  assert.equal(eventsOf(one).length, 6)
  assert.deepEqual(eventsOf(restarted), eventsOf(one))
})

stage('what damaged lines had comes back from the others, once', async (it) => {
  const { machines, open, connect, sleep } = it
  const one = open(machines[0], 1)
  const other = open(machines[1], 1)
  connect(one, other)
  for (const server of ['S3', 'S4', 'S5']) {
    one.eventHistory.record({ type: 'back', server })
    await sleep(SOON_MS)
  }
  machines[1].crash({ keepWrites: true, silent: false })
  const bytes = machines[1].disk.peek('data/past.events') as Uint8Array
  const at = Buffer.from(bytes).indexOf('S4')
  assert.ok(at > 0)
  bytes[at] = 0x39
  const world = machines[1].restart()
  await new Promise<void>((done) => world.disk.replace('data/past.events', [bytes], () => done()))
  const restarted = open(machines[1], 2)
  connect(one, restarted)
  await sleep(SOON_MS)
  assert.equal(eventsOf(one).length, 6)
  assert.deepEqual(eventsOf(restarted), eventsOf(one))
  assert.deepEqual(one.eventHistory.missing(restarted.eventHistory.summary()), [])
})
