/** Pages through a queue's records for a caller that acts on each page, and so may outlast the retained history. */
import { SkeinError, utf8 } from '../../platform/base/index.ts'
import { prefixEnd } from '../base/bytes.ts'
import type { Entry } from '../keys/entry.ts'
import type { ScanOptions } from '../keys/scan.ts'
import type { View } from '../watches/view-types.ts'

/**
 * Yields the entries that exist at the start. If that revision is compacted, it resumes at the current one, where
 * entries may have changed or gone. It never yields a key that was created since the start.
 */
export async function* resumingPages<T>(
  view: View<T>,
  { prefix = '', ...options }: Omit<ScanOptions, 'revision' | 'limit' | 'reverse'> & { readonly prefix?: string },
): AsyncGenerator<readonly Entry<T>[], void, void> {
  const end = prefix === '' ? {} : { to: prefixEnd(utf8(prefix)) }
  let startRevision: number | undefined
  let lastKey: string | undefined
  for (;;) {
    // The zero byte makes the first key after `lastKey`.
    const scan = view.scan(
      lastKey === undefined ? { ...options, prefix } : { ...options, from: `${lastKey}\0`, ...end },
    )
    try {
      for await (const page of scan.pages()) {
        const limit = (startRevision ??= scan.revision ?? Number.POSITIVE_INFINITY)
        lastKey = page.at(-1)?.key
        const older = page.filter(({ createRevision }) => createRevision <= limit)
        if (older.length > 0) yield older
      }
      return
    } catch (error) {
      if (!(error instanceof SkeinError) || error.code !== 'compacted') throw error
    }
  }
}
