/**
 * A process that repeatedly takes and releases a lock, and that the test kills or pauses while it holds it. It reports
 * its fencing tokens and guarded writes to its parent.
 */
import { SkeinError, utf8 } from '../../src/platform/base/index.ts'
import { connectClient } from '../../src/client/index.ts'
import { PUT_DEFAULTS } from '../../src/protocol/etcd/index.ts'
import { openNodeWorld } from '../../src/platform/world/node/index.ts'
import { pause } from '../support/processes.testkit.ts'

export const LOCK = 'lock'
export const GUARDED = 'guarded'
/** The minimum lease TTL at the default election timeout. After a holder is killed, the others wait this long. */
const TTL_SECONDS = 2
const MAX_PAUSE_MS = 150

export type HolderReport =
  | { readonly type: 'held'; readonly token: number }
  /** `revision` is that of the write to the guarded key. */
  | { readonly type: 'wrote'; readonly token: number; readonly revision: number }
  /** The write was fenced off, because the lock had been lost. */
  | { readonly type: 'fenced'; readonly token: number }

async function holdForEver(space: string, endpoints: readonly string[]): Promise<never> {
  const world = openNodeWorld({
    onFail: (violation) => {
      throw violation
    },
  })
  const connected = connectClient(world, { endpoints, timeoutMs: 5_000 })
  const client = space === '' ? connected : connected.space(space)
  const notifyParent = (report: HolderReport): void => void process.send?.(report)
  for (;;) {
    try {
      const lock = await client.lock(LOCK, { ttlSeconds: TTL_SECONDS })
      const { token } = lock
      notifyParent({ type: 'held', token })
      const put = { ...PUT_DEFAULTS, key: utf8(GUARDED), value: utf8(String(token)) }
      try {
        for (let i = 1 + Math.floor(Math.random() * 4); i > 0; i--) {
          // The holder ignores the lock's abort signal, because only the store knows for certain whether it is held.
          await pause(Math.random() * MAX_PAUSE_MS)
          const request = { compare: [lock.held.compare], success: [{ type: 'put', put } as const], failure: [] }
          const { succeeded, header } = await client.txn(request)
          if (succeeded) notifyParent({ type: 'wrote', token, revision: header?.revision ?? 0 })
          else notifyParent({ type: 'fenced', token })
        }
      } finally {
        await lock.release()
      }
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      await pause(50)
    }
  }
}

const [space, ...endpoints] = process.argv.slice(2)
if (process.send !== undefined && space !== undefined) {
  // Exit when the parent does.
  process.on('disconnect', () => process.exit(0))
  await holdForEver(space, endpoints)
}
