/**
 * Restore intents. An intent tells backups and `doctor` that a restore has yet to fill a space or bucket, while that does
 * not show it itself. It is a lease of `default` without keys, so it is replicated, changes no key or revision, and
 * needs no support from servers. Its id is in a reserved range, and its name says what is being restored.
 */
import { crc32, utf8 } from '../../platform/base/index.ts'

export type RestoreIntent = {
  /** A `destination bucket` gets the objects of another bucket. */
  readonly kind: 'space' | 'bucket' | 'destination bucket'
  readonly name: string
}

/** The upper half of every intent's lease id: `rest` in ASCII. */
const ID_PREFIX = 0x72_65_73_74n
const NAME = /^restore of the (space|bucket|destination bucket) ([\w.-]+)$/

export const intentName = ({ kind, name }: RestoreIntent): string => `restore of the ${kind} ${name}`

/** `selection` tells apart restores into the same bucket, so that one does not complete another. */
export const intentLeaseId = (intent: RestoreIntent, selection: string): bigint =>
  (ID_PREFIX << 32n) | BigInt(crc32(utf8(`${intentName(intent)} ${selection}`)) >>> 0)

/** Undefined for any other lease. */
export function intentOfLease(id: bigint, holder: string | undefined): RestoreIntent | undefined {
  if (id >> 32n !== ID_PREFIX) return undefined
  const [, kind, name] = NAME.exec(holder ?? '') ?? []
  return name === undefined ? undefined : { kind: kind as RestoreIntent['kind'], name }
}
