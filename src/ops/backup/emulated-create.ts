/**
 * Emulates create-if-absent on servers without conditional writes: check that the name is free, write, wait, and read
 * back. The last writer wins. Safe as long as no write takes longer than the wait. Source: Fischer's algorithm for
 * mutual exclusion.
 */
import { EMPTY, equalBytes, failure, SkeinError } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import { sleep, stopwatch } from './context.ts'
import type { Deadline, Backend } from './deadlines.ts'

const MAX_WRITE_MS = 8_000
const WAIT_MS = 10_000
const PAUSE_MS = 2_000

type Calls = {
  readonly get: Backend['get']
  /** Writes without retries, which would use up `MAX_WRITE_MS`. Resolves with false after a transient error. */
  readonly tryReplace: (name: string, bytes: Uint8Array, limit: Deadline) => Promise<boolean>
}

export async function emulateCreateIfAbsent(
  world: Pick<World, 'clock' | 'random'>,
  { get, tryReplace }: Calls,
  { name, bytes }: { readonly name: string; readonly bytes: Uint8Array },
  limit: Deadline,
): Promise<boolean> {
  let mayHaveWritten = false
  for (;;) {
    const passedMs = stopwatch(world)
    const found = await get(name, limit)
    if (found !== undefined && !(mayHaveWritten && equalBytes(found, bytes))) return false
    if (found !== undefined) break
    // A read that was retried for long leaves no time for the write.
    if (passedMs() > MAX_WRITE_MS / 2) continue
    const isWritten = await tryReplace(name, bytes, limit)
    // A write slower than `MAX_WRITE_MS` is unsafe: it may have overwritten an object that another client believes it
    // created.
    if (passedMs() > MAX_WRITE_MS) throw new SkeinError(SLOW)
    if (isWritten) break
    mayHaveWritten = true
    await sleep(world, PAUSE_MS * (1 + world.random.fraction()))
  }
  await sleep(world, WAIT_MS)
  return equalBytes((await get(name, limit)) ?? EMPTY, bytes)
}

const SLOW: ConstructorParameters<typeof SkeinError>[0] = {
  ...failure(
    'timed-out',
    'the S3 server lacks conditional writes, and responds too slowly to detect a concurrent backup without them',
  ),
  hint: 'Retry. A server that supports If-None-Match does not have this problem.',
}
