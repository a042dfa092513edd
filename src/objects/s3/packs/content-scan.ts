/** A scan over the content keys of all object versions, one page at a time. Its cursor is the next key to read. */
import { fromLatin1, latin1 } from '../../../platform/base/index.ts'
import type { KeyValue, RangeRequest } from '../../../protocol/etcd/index.ts'
import { INLINE_CONTENT, latin1PrefixEnd, range, VERSION_CONTENT } from '../../metadata/index.ts'

export const CONTENT_PREFIXES: readonly string[] = [INLINE_CONTENT, VERSION_CONTENT]
export const SCAN_START: string = INLINE_CONTENT

const prefixOf = (cursor: string): string => cursor.slice(0, SCAN_START.length)

export const pageAt = (cursor: string, pageRecords: number): RangeRequest =>
  range(fromLatin1(cursor), fromLatin1(latin1PrefixEnd(prefixOf(cursor))), pageRecords)

/** Returns undefined once the scan is complete. */
export function cursorAfter(cursor: string, page: readonly KeyValue[], pageRecords: number): string | undefined {
  const last = page.at(-1)
  if (last !== undefined && page.length >= pageRecords) return `${latin1(last.key)}\0`
  return CONTENT_PREFIXES[CONTENT_PREFIXES.indexOf(prefixOf(cursor)) + 1]
}
