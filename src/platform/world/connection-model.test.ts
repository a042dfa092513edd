/** Random writes, pauses, closes and resets on the two connections that need no socket, against their contract. */
import assert from 'node:assert/strict'
import { Buffer } from 'node:buffer'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { checkCases, type Dice, type Reach } from '../base/cases.testkit.ts'
import type { Connection, ConnectionHandlers } from './network.ts'
import { adoptEnd, createConnectionEnds } from './node/thread-connection.ts'
import { createTurns } from './node/turns.ts'
import { createPrivateNetwork } from './private-network.ts'

type Own = (connection: Connection) => ConnectionHandlers
type Connect = (near: Own, far: Own, onFail: (error: unknown) => void) => () => void

const MIB = 2 ** 20
/** Its period divides no buffer's size, so a stream that skips or repeats bytes differs from it. */
const PATTERN = Buffer.alloc(
  3 * MIB + 251,
  Uint8Array.from({ length: 251 }, (_, i) => i),
)
const streamAt = (position: number, length: number): Buffer => PATTERN.subarray(position % 251).subarray(0, length)
/** Far above any pause of the process. */
const LIMIT_MS = 20_000

/** One side, which notes what breaks the contract. */
class Side {
  readonly problems: string[] = []
  connection: Connection | undefined
  sentBytes = 0
  receivedBytes = 0
  isPaused = false
  awaitsDrain = false
  hasEnded = false
  closed: string | undefined

  readonly own: Own = (connection) => {
    this.connection = connection
    const check = (holds: boolean, problem: string): void => void (holds || this.problems.push(problem))
    return {
      onData: (bytes) => {
        check(!this.isPaused && !this.hasEnded && this.closed === undefined, 'data while paused or closed')
        check(streamAt(this.receivedBytes, bytes.length).equals(bytes), 'other bytes than were sent')
        this.receivedBytes += bytes.length
        check(bytes.buffer !== PATTERN.buffer, 'bytes that still belong to the sender')
      },
      onDrain: () => {
        check(this.awaitsDrain && !this.hasEnded && this.closed === undefined, 'an unexpected drain')
        this.awaitsDrain = false
      },
      onClose: (reason) => {
        check(this.closed === undefined, 'a second close')
        this.closed = reason?.code ?? 'orderly'
      },
    }
  }

  write(length: number): void {
    if (this.connection?.write(streamAt(this.sentBytes, length)) === false) this.awaitsDrain = true
    if (!this.hasEnded) this.sentBytes += length
  }

  setPaused(isPaused: boolean): void {
    this.isPaused = isPaused
    this.connection?.[isPaused ? 'pause' : 'resume']()
  }

  end(how: 'close' | 'reset'): void {
    this.hasEnded = true
    this.connection?.[how]()
  }
}

async function checkConnection(connect: Connect, dice: Dice, reach: Reach): Promise<void> {
  const sides = [new Side(), new Side()] as const
  const [near, far] = dice.chance(0.5) ? sides : [sides[1], sides[0]]
  const stop = connect(sides[0].own, sides[1].own, (error) => near.problems.push(String(error)))
  const until = async (isMet: () => boolean): Promise<void> => {
    for (const endMs = performance.now() + LIMIT_MS; ; await setImmediate()) {
      assert.deepEqual([...near.problems, ...far.problems], [])
      if (isMet()) return
      assert.ok(performance.now() < endMs, `never: ${String(isMet)}`)
    }
  }
  const idle = async (turns: number): Promise<void> => until(() => turns-- === 0)
  const exchange = async (): Promise<void> => {
    for (let step = 0; step < 8; step++) {
      const side = dice.pick(near, far)
      if (dice.chance(0.3)) side.setPaused(!side.isPaused)
      else side.write(dice.pick(0, 1, 300, 5_000, 70_000, dice.pick(MIB, 2.5 * MIB)))
      await idle(dice.pick(0, 0, 3))
    }
  }
  try {
    await until(() => sides.every(({ connection }) => connection !== undefined))
    await exchange()
    if (near.awaitsDrain) reach('backpressure')
    for (const side of sides) side.setPaused(false)
    await until(() => near.receivedBytes === far.sentBytes && far.receivedBytes === near.sentBytes)
    await until(() => sides.every((side) => !side.awaitsDrain && side.connection?.bufferedBytes() === 0))
    await exchange()

    const ending = dice.pick('close', 'close', 'both close', 'reset')
    for (const side of dice.chance(0.3) ? sides : []) {
      side.setPaused(true)
      side.write(2.5 * MIB)
    }
    if (sides.every((side) => side.isPaused && side.awaitsDrain)) reach(`${ending} with full buffers`)
    near.end(ending === 'reset' ? 'reset' : 'close')
    near.write(1)
    await idle(dice.pick(0, 10))
    if (ending === 'close') far.setPaused(false)
    if (ending === 'both close') far.end('close')
    await until(() => sides.every(({ closed }) => closed !== undefined))
    for (const side of sides) side.end(dice.pick('close', 'reset'))
    await idle(3)
    for (const { closed } of sides) assert.equal(closed, ending === 'reset' ? 'connection-lost' : 'orderly')
    if (ending === 'close') assert.equal(far.receivedBytes, near.sentBytes, 'a close flushes')
  } finally {
    stop()
  }
}

const reaches = ['backpressure', ...['close', 'both close', 'reset'].map((how) => `${how} with full buffers`)]
const CASES = { word: 'connection-model', count: 60, reaches }

test('a connection between threads keeps the contract of a socket', async () => {
  const connect: Connect = (near, far, onFail) => {
    const [turns, ends] = [createTurns(onFail), createConnectionEnds('thread:1')]
    adoptEnd(ends[0], turns, near)
    adoptEnd(ends[1], turns, far)
    return turns.stop
  }
  await checkCases(CASES, async (dice, reach) => checkConnection(connect, dice, reach))
})

test('a connection of a private network keeps the contract of a socket', async () => {
  const connect: Connect = (near, far, onFail) => {
    const turns = createTurns(onFail)
    const network = createPrivateNetwork((callback) => turns.later(callback, undefined))
    network.listen('private:1', {}, far, () => {})
    network.dial('private:1', { timeoutMs: 1 }, (dialled) => (dialled.ok ? near(dialled.value) : assert.fail()))
    return turns.stop
  }
  await checkCases(CASES, async (dice, reach) => checkConnection(connect, dice, reach))
})

test('a private address has one listener at a time, and is unreachable without one', () => {
  const network = createPrivateNetwork((callback) => callback())
  const outcomes: string[] = []
  let close = (_closed: () => void): void => {}
  const listen = (): void =>
    network.listen('private:1', {}, new Side().own, (listening) => {
      outcomes.push(listening.ok ? 'listening' : listening.error.code)
      if (listening.ok) close = (closed) => listening.value.close(closed)
    })
  const dial = (): void =>
    network.dial(
      'private:1',
      { timeoutMs: 1 },
      (dialled) => void outcomes.push(dialled.ok ? 'open' : dialled.error.code),
    )
  for (const step of [listen, listen, dial, () => close(() => {}), dial, listen]) step()
  assert.deepEqual(outcomes, ['listening', 'address-in-use', 'open', 'unreachable', 'listening'])
})
