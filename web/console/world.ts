/** The browser World: clock, randomness and network. A connection is a WebSocket that carries the TCP byte stream. */
import { crc32 } from '../../src/platform/base/index.ts'
import type { Clock, World } from '../../src/platform/world/index.ts'
import { dialSocket } from './socket.ts'
import { createTurns, type Turns } from './turns.ts'

const MAX_TIMER_MS = 2 ** 31 - 1

/** `urlOf` maps a server address to its WebSocket URL. `onFail` is called if a bug stops the client. */
export function openBrowserWorld(urlOf: (address: string) => string, onFail: (why: Error) => void): World {
  const turns = createTurns(onFail)
  return {
    clock: createClock(turns),
    network: {
      dial: (address, { timeoutMs }, opened) => dialSocket(turns, { address, url: urlOf(address), timeoutMs }, opened),
      listen: () => missing('a listener'),
    },
    random: { fraction: () => Math.random(), bytes: (count) => crypto.getRandomValues(new Uint8Array(count)) },
    diagnostics: { log: () => undefined, enabled: () => false },
    processName: 'console',
    endOfTurn: turns.endOfTurn,
    checksum: crc32,
    fail: turns.fail,
    // Only servers use `disk` and `passwords`.
    get disk() {
      return missing('a disk')
    },
    get passwords() {
      return missing('hashes of passwords')
    },
  }
}

function missing(what: string): never {
  throw new Error(`a page has not ${what}`)
}

function createClock({ enter }: Turns): Clock {
  return {
    monotonicMs: () => performance.now(),
    wallMs: () => Date.now(),
    setTimer(delayMs, callback) {
      const dueMs = performance.now() + Math.max(0, delayMs)
      let timer = 0
      // Re-arm until due: browsers round delays and cap them at 2^31-1 ms.
      const wait = (): void => {
        const leftMs = Math.min(Math.ceil(dueMs - performance.now()), MAX_TIMER_MS)
        timer = setTimeout(() => (performance.now() < dueMs ? wait() : enter(callback)), Math.max(0, leftMs))
      }
      wait()
      return { cancel: () => clearTimeout(timer) }
    },
  }
}
