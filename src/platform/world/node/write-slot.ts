/**
 * Shared memory through which the WAL's thread gets one small write, and returns its result. That spares two messages.
 * The thread sleeps on a doorbell in the same memory, which rings for messages too. `SLOT_PROGRAM` is its side.
 */
import { waitAsync } from './wait-async.ts'

const SLOT_BYTES = 65_536
const HEADER_BYTES = 64
/** Indexes of `cells`: how many calls were made, and whether the slot has a write. */
const [DOORBELL, IS_BUSY] = [0, 1]
/** Indexes of `numbers`. */
const [FD, LENGTH, OFFSET, WRITTEN] = [0, 1, 2, 3]
/** In place of the bytes written: the error comes as a message. */
const FAILED = -1

type SlotMemory = { readonly cells: Int32Array; readonly numbers: Float64Array; readonly bytes: Uint8Array }

/** Defines `serve`, which calls `onMessage` for each ring that is not for the slot, until that returns false. */
export const SLOT_PROGRAM: string = `
function serve({ cells, numbers, bytes }, onMessage) {
  for (let served = 0; ; served = (served + 1) | 0) {
    while (Atomics.load(cells, ${DOORBELL}) === served) Atomics.wait(cells, ${DOORBELL}, served)
    if (Atomics.load(cells, ${IS_BUSY}) === 0) {
      if (onMessage()) continue
      return
    }
    const result = perform(['writev', numbers[${FD}], [bytes.subarray(0, numbers[${LENGTH}])], numbers[${OFFSET}]])
    numbers[${WRITTEN}] = typeof result === 'number' ? result : ${FAILED}
    Atomics.store(cells, ${IS_BUSY}, 0)
    Atomics.notify(cells, ${IS_BUSY})
    if (typeof result !== 'number') parentPort.postMessage(result)
  }
}
`

export class WriteSlot {
  readonly memory: SlotMemory
  readonly #onWritten: (sizeBytes: number) => void
  #isAwaited = false

  constructor(onWritten: (sizeBytes: number) => void) {
    const buffer = new SharedArrayBuffer(HEADER_BYTES + SLOT_BYTES)
    const [cells, numbers] = [new Int32Array(buffer, 0, 2), new Float64Array(buffer, 8, 4)]
    this.memory = { cells, numbers, bytes: new Uint8Array(buffer, HEADER_BYTES) }
    this.#onWritten = onWritten
  }

  /** Returns false if the bytes do not fit. The thread must have completed every earlier call. */
  offer(fd: number, parts: readonly Uint8Array[], offset: number): boolean {
    const { cells, numbers, bytes } = this.memory
    let length = 0
    for (const part of parts) length += part.length
    if (length > SLOT_BYTES) return false
    let at = 0
    for (const part of parts) {
      bytes.set(part, at)
      at += part.length
    }
    numbers[FD] = fd
    numbers[LENGTH] = length
    numbers[OFFSET] = offset
    this.#isAwaited = true
    Atomics.store(cells, IS_BUSY, 1)
    // Before the ring, so that the result cannot come first.
    this.poll()
    return true
  }

  /** Call it once for each write in the slot and each message. */
  ring(): void {
    Atomics.add(this.memory.cells, DOORBELL, 1)
    Atomics.notify(this.memory.cells, DOORBELL)
  }

  /** Reports the slot's result if it is there. Call it before handling a message, which may overtake the notification. */
  readonly poll = (): void => {
    if (!this.#isAwaited) return
    const { cells, numbers } = this.memory
    const wait = waitAsync(cells, IS_BUSY, 1)
    if (wait.async) return void wait.value.then(this.poll)
    this.#isAwaited = false
    if (numbers[WRITTEN] !== FAILED) this.#onWritten(numbers[WRITTEN] as number)
  }

  /** For a thread that has exited. */
  close(): void {
    this.#isAwaited = false
    Atomics.notify(this.memory.cells, IS_BUSY)
  }
}
