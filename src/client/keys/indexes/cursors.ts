/**
 * The cursors of queries. One holds a position: an entry without the fixed fields, so a forged one cannot leave its query.
 *
 *   cursor:  "1", then in base64url the position and a trailer
 *   trailer: a direction byte, `MAGIC`, and a checksum of the index and the fixed fields
 *
 * 0.10.0 writes no trailer, and reads one as part of the position. So that its clients can continue a page during a rolling
 * deploy, the whole sorts just after the position, or in reverse just before it: there the last byte is decremented.
 */
import { crc32c, fromLatin1, refuse, utf8 } from '../../../platform/base/index.ts'
import { entriesAfter, nameOfIndex, type EntryInterval } from '../../../protocol/wire/index.ts'
import type { QueryPlan } from './conditions.ts'

/** A cursor has its record's whole values, so it can be as long as a record in base64. */
const MAX_CURSOR_LENGTH = 4 * 1_048_576
const CURSOR = /^1[\w-]*$/
const AFTER = '\x00'
const BEFORE = '\xff'
/** No UTF-8 key contains it. */
const MAGIC = '\xfe\xc0\xf5'
const CHECKSUM_BYTES = 4
const TRAILER_BYTES = 1 + MAGIC.length + CHECKSUM_BYTES

export function cursorAt(plans: readonly QueryPlan[], position: string, reverse: boolean): string {
  const canDecrement = position !== '' && !position.endsWith('\0')
  const start = reverse && canDecrement ? addToLastByte(position, -1) + BEFORE : position + AFTER
  const base64 = btoa(start + MAGIC + checksumOf(plans))
  return `1${base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`
}

/** Undefined for the first page. */
export function positionIn(plans: readonly QueryPlan[], cursor: unknown): string | undefined {
  if (cursor === undefined || cursor === null || cursor === '') return undefined
  if (
    typeof cursor !== 'string' ||
    cursor.length > MAX_CURSOR_LENGTH ||
    cursor.length % 4 === 2 ||
    !CURSOR.test(cursor)
  )
    refuse('invalid-request', 'after must be the next of a page')
  const bytes = atob(cursor.slice(1).replaceAll('-', '+').replaceAll('_', '/'))
  if (bytes.length < TRAILER_BYTES || !bytes.endsWith(MAGIC, bytes.length - CHECKSUM_BYTES)) return bytes
  if (!bytes.endsWith(checksumOf(plans)))
    refuse(
      'invalid-request',
      'after is a cursor of another query: its index or the values of its fixed fields differ, or its words',
      'Start again from the first page.',
    )
  const start = bytes.slice(0, -TRAILER_BYTES)
  return bytes.at(-TRAILER_BYTES) === BEFORE ? addToLastByte(start, 1) : start
}

/** The entries of a branch that follow a position. */
export function intervalAfter(
  { head, interval }: QueryPlan,
  after: string | undefined,
  reverse: boolean,
): EntryInterval {
  return after === undefined ? interval : entriesAfter(interval, head + after, reverse)
}

const addToLastByte = (bytes: string, step: number): string =>
  bytes.slice(0, -1) + String.fromCharCode((bytes.charCodeAt(bytes.length - 1) + step) & 0xff)

/** Without the bounds, which may move between pages, as with "the last 24 hours". */
function checksumOf(plans: readonly QueryPlan[]): string {
  const index = plans[0] === undefined ? 0 : crc32c(utf8(nameOfIndex(plans[0].definition)))
  const sum = plans.reduce((seed, { head, terms = [] }) => crc32c(fromLatin1(head + terms.join('')), seed), index)
  return String.fromCharCode(sum >>> 24, (sum >>> 16) & 0xff, (sum >>> 8) & 0xff, sum & 0xff)
}
