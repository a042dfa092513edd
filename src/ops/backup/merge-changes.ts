/**
 * Turns the backup of an available space into CRDT changes: consecutive dots of one actor, with an empty causal context.
 * They are concurrent with every live write, so they overwrite none, and a replica that has a dot ignores it.
 *
 * The same backup and actor must always give the same changes, in every version: a restore resumes by counting them.
 */
import { compareBytes, EMPTY, latin1, refuse, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { AvailableChange, Change, Dot } from '../../protocol/wire/index.ts'
import { AVAILABLE_WATCH_RESPONSE, VALUE_TYPE } from '../../protocol/wire/index.ts'
import { encodeEntryKey, type CrdtType } from '../../replication/crdt/index.ts'
import { MARKER_KEY } from './formats/index.ts'

/** Reads the records of `AvailableSpace.backup.save` from the start, in order. */
export type ReadRecords = (consume: (record: Uint8Array) => Promise<void> | void) => Promise<unknown>

/** The position of the last record of each value that may have several, by its entry key. */
export type LastRecords = ReadonlyMap<string, number>

/** Below any live write's timestamp, so that a register shows the live value. */
const TIME_MS = 0
const MARKER_CELL = encodeEntryKey({ type: 'register', name: utf8(MARKER_KEY), map: EMPTY })

/**
 * A backup lists the values in key order, and repeats those that change meanwhile. So only a key that does not exceed all
 * earlier ones can be a repeat, and the result is small.
 */
export async function findLastRecords(read: ReadRecords): Promise<LastRecords> {
  const last = new Map<string, number>()
  let highest: Uint8Array = EMPTY
  await eachValue(read, (cell, _value, position) => {
    if (compareBytes(cell, highest) > 0) highest = cell
    else last.set(latin1(cell), position)
  })
  return last
}

/**
 * Calls `take` with each change in order. The first writes the marker, and the last, which is returned instead, removes
 * it. So a replica shows the marker exactly while it has a part of the backup.
 */
export async function eachChange(
  read: ReadRecords,
  { last, actor, marker }: { readonly last: LastRecords; readonly actor: bigint; readonly marker: string },
  consume: (change: Change) => Promise<void> | void,
): Promise<Change> {
  const first: Dot = { run: actor, number: 1 }
  let number = first.number
  await consume({
    dot: first,
    cell: MARKER_CELL,
    replaces: [],
    effect: { type: 'put', timeMs: TIME_MS, bytes: utf8(marker) },
  })
  await eachValue(read, async (cell, value, position) => {
    if (value.removed || (last.get(latin1(cell)) ?? position) !== position) return
    // A backup of a partly restored space has the marker of that restore.
    if (compareBytes(cell, MARKER_CELL) === 0) return
    for (const effectAt of effectsOf(value)) {
      const dot = { run: actor, number: ++number }
      await consume({ dot, cell, replaces: [], effect: effectAt(dot) })
    }
  })
  return { dot: { run: actor, number: number + 1 }, cell: MARKER_CELL, replaces: [first], effect: { type: 'remove' } }
}

function effectsOf({
  type,
  values,
  sum,
  endingSum,
  leftMs,
}: AvailableChange): readonly ((dot: Dot) => Change['effect'])[] {
  if (type === VALUE_TYPE.counter)
    return [(expiry) => ({ type: 'add', life: expiry, amount: BigInt.asIntN(64, sum - endingSum) })]
  const ttl = leftMs === 0 ? {} : { endsMs: leftMs }
  // Of concurrent values with one timestamp the highest dot is shown, so the latest goes last.
  const saved = type === VALUE_TYPE.set ? [EMPTY] : values.map(({ value }) => value).toReversed()
  return saved.map((bytes) => () => ({ type: 'put', timeMs: TIME_MS, bytes, ...ttl }))
}

const TYPES: ReadonlyMap<number, CrdtType> = new Map([
  [VALUE_TYPE.register, 'register'],
  [VALUE_TYPE.counter, 'counter'],
  [VALUE_TYPE.set, 'set'],
])

async function eachValue(
  read: ReadRecords,
  consume: (cell: Uint8Array, value: AvailableChange, position: number) => Promise<void> | void,
): Promise<void> {
  let position = 0
  await read(async (record) => {
    const decoded = AVAILABLE_WATCH_RESPONSE.decode(record)
    if (!decoded.ok) throw new SkeinError(decoded.error)
    for (const value of decoded.value.changes) {
      const type =
        TYPES.get(value.type) ?? refuse('data-newer', `the backup has a value of the unknown type ${value.type}`)
      await consume(encodeEntryKey({ ...value, type }, type === 'set' ? value.element : undefined), value, position++)
    }
  })
}
