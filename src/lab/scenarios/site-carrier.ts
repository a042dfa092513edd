/** Simulated surroundings of a site's agent: its directory, a carrier with delay and loss, and a process that can crash. */
import { concatBytes, crc32, err, failure, ok, readU32, utf8, writeU32 } from '../../platform/base/index.ts'
import type { Target } from '../../ops/backup/index.ts'
import type { LinkCipher } from '../../ops/sites/index.ts'
import type { Clock } from '../../platform/world/index.ts'

export type Files = Map<string, Uint8Array>

export function memoryTarget(files: Files): Target {
  return {
    get: async (name) => files.get(name),
    async put(name, bytes) {
      files.set(name, bytes)
      return true
    },
    list: async (prefix) =>
      Array.from(files).flatMap(([name, { length }]) => (name.startsWith(prefix) ? { name, sizeBytes: length } : [])),
    delete: async (name) => void files.delete(name),
  }
}

/** Calls `isAlive` before and after each operation. Once it returns false, the operation never completes. */
export function mortal(target: Target, isAlive: () => boolean): Target {
  const guard = async <T>(operation: () => Promise<T>): Promise<T> => {
    const never = new Promise<never>(() => undefined)
    const result = isAlive() ? await operation() : await never
    return isAlive() ? result : never
  }
  return {
    get: (name) => guard(() => target.get(name)),
    put: (name, bytes) => guard(() => target.put(name, bytes)),
    list: (prefix) => guard(() => target.list(prefix)),
    delete: (name) => guard(() => target.delete(name)),
  }
}

/** The fate of each file. The probabilities may change during a run. */
export type Weather = { delayMs: () => number; loss: number; duplication: number; damage: number }

export interface SimCarrier {
  /** What the agents at the two ends see. */
  readonly ends: readonly [Target, Target]
  /** `large` counts the files of more than a kilobyte, which heartbeats of small sites are not. */
  readonly tally: { files: number; large: number; bytes: number; lost: number; damaged: number; duplicated: number }
  /** Starts a blackout, in which files pile up at their senders. Returns a function that ends it. */
  hold(): () => void
}

/** A queue takes files away from the sender. Otherwise the carrier mirrors each file once, and later its deletion. */
export function createCarrier(clock: Clock, random: () => number, weather: Weather, isQueue: boolean): SimCarrier {
  const tally = { files: 0, large: 0, bytes: 0, lost: 0, damaged: 0, duplicated: 0 }
  let held: (() => void)[] | undefined
  const deliver = (to: Files, name: string, bytes: Uint8Array): void => {
    if (held !== undefined) return void held.push(() => deliver(to, name, bytes))
    if (random() < weather.loss) return void tally.lost++
    const copy = Uint8Array.from(bytes)
    const isDamaged = random() < weather.damage
    if (isDamaged) {
      tally.damaged++
      const at = Math.floor(random() * copy.length)
      copy[at] = (copy[at] ?? 0) ^ 1
    }
    clock.setTimer(weather.delayMs(), () => {
      to.set(name, copy)
      // Agents leave damaged files to the operator.
      if (isDamaged) clock.setTimer(weather.delayMs(), () => to.get(name) === copy && to.delete(name))
    })
  }
  const endOf = (own: Files, other: Files): Target => ({
    ...memoryTarget(own),
    async put(name, bytes) {
      tally.files++
      if (bytes.length > 1_024) tally.large++
      tally.bytes += bytes.length
      if (!isQueue) own.set(name, bytes)
      deliver(other, name, bytes)
      if (random() >= weather.duplication) return true
      tally.duplicated++
      deliver(other, name, bytes)
      return true
    },
    async delete(name) {
      own.delete(name)
      if (!isQueue) clock.setTimer(weather.delayMs(), () => other.delete(name))
    },
  })
  const [first, second] = [new Map(), new Map()]
  return {
    ends: [endOf(first, second), endOf(second, first)],
    tally,
    hold() {
      const backlog: (() => void)[] = (held = [])
      return () => {
        held = undefined
        for (const send of backlog) send()
      }
    },
  }
}

/** Detects damage, as the real cipher does, which needs Node.js. */
export const CHECKSUM_CIPHER: LinkCipher = {
  seal(content) {
    const checksum = new Uint8Array(4)
    writeU32(checksum, 0, crc32(content))
    return concatBytes([checksum, content])
  },
  open: (file) =>
    readU32(file, 0) === crc32(file.subarray(4))
      ? ok(file.subarray(4))
      : err(failure('invalid-request', 'the bundle’s checksum is wrong: it is damaged')),
  tag: (name) => crc32(utf8(name)).toString(16),
}
