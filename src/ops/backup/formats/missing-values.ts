/** Filters the backup of an available space, so that a restore with ordinary writes keeps what clients have written. */
import { EMPTY, SkeinError, toHex } from '../../../platform/base/index.ts'
import { codecs, type AvailableSpace } from '../../../client/index.ts'
import type { AvailableChange } from '../../../protocol/wire/index.ts'
import { AVAILABLE_WATCH_RESPONSE, VALUE_TYPE } from '../../../protocol/wire/index.ts'

/** Removes from a backup record the values that already exist in the space. Returns undefined if none remain. */
type MissingValues = (record: Uint8Array) => Promise<Uint8Array | undefined>

export function missingValuesOf(space: AvailableSpace): MissingValues {
  /**
   * Values written by this restore, which may be overwritten: one that changed during the backup recurs in a later
   * record.
   */
  const restored = new Set<string>()
  return async (record) => {
    const decoded = AVAILABLE_WATCH_RESPONSE.decode(record)
    if (!decoded.ok) throw new SkeinError(decoded.error)
    const { changes } = decoded.value
    const isWanted = await Promise.all(
      changes.map(async (change) => restored.has(nameOf(change)) || !(await exists(space, change))),
    )
    const wanted = changes.filter((_, index) => isWanted[index])
    for (const change of wanted) restored.add(nameOf(change))
    return wanted.length === 0
      ? undefined
      : AVAILABLE_WATCH_RESPONSE.encode({ changes: wanted, token: EMPTY, reset: false })
  }
}

const nameOf = ({ type, map, name, element }: AvailableChange): string =>
  [String(type), ...[map, name, element].map((bytes) => toHex(bytes))].join('/')

/** Read with zero staleness, to see writes acknowledged by any replica. */
const ALL = { atMostStaleMs: 0 } as const

async function exists(space: AvailableSpace, { type, map, name, element }: AvailableChange): Promise<boolean> {
  const values = map.length === 0 ? space : space.map(map)
  if (type === VALUE_TYPE.set) return values.set(name, codecs.bytes).has(element, ALL)
  if (type === VALUE_TYPE.register) return (await values.register(name, codecs.bytes).all(ALL)).length > 0
  try {
    return (await values.counter(name).get(ALL)) !== 0
  } catch (error) {
    // Reading a counter fails with `invalid-request` if it exceeds the safe integer range, which still means that it
    // exists.
    if (error instanceof SkeinError && error.code === 'invalid-request') return true
    throw error
  }
}
