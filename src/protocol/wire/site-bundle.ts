/** The content of the bundles that sites exchange, and the records of a site's agent. See docs/internals/sites.md. */
import type { Codec, Format } from './codec.ts'
import { bytes, checked, count, flag, format, list, oneOf, optional, record, text, u64 } from './codec.ts'
import { vector } from './crdt-codec.ts'
import type { VersionVector } from './crdt-types.ts'

export const MAX_HELD_RANGES = 4_096

/** `incarnation` is drawn at each start of the agent, so ids stay unique if its directory is lost or rolled back. */
export type BundleId = { readonly incarnation: bigint; readonly number: number }
/** The bundles of one incarnation with the numbers from `number` to `last`. */
export type HeldRange = BundleId & { readonly last: number }

/** What the sending site has received. It only decides what the other site sends. */
export type BundleReport = {
  /** Grows with each file that the sender writes. */
  readonly tick: number
  /** The highest tick that the sender has received. */
  readonly seen: number
  /** The durable version vector of the sender's replica. */
  readonly have: VersionVector
  /** The bundles that wait at the sender for earlier ones. */
  readonly held: readonly HeldRange[]
  /** The sender has no unacknowledged bundle, so whatever still waits at the receiver will never be completed. */
  readonly isDrained: boolean
}

/** `message` is an encoded anti-entropy message. A replica that covers `end` has no need of it. */
export type Payload = { readonly id: BundleId; readonly end: VersionVector; readonly message: Uint8Array } &
  /** Changes, for a replica that covers `base`. */
  (
    | { readonly type: 'delta'; readonly base: VersionVector }
    /** One message of a snapshot, whose pieces have consecutive bundle numbers. */
    | { readonly type: 'piece'; readonly sequence: number; readonly isLast: boolean }
  )

/** A heartbeat has no payload. */
export type Bundle = { readonly report: BundleReport; readonly payload: Payload | undefined }

/** The state of an agent that is not in its spool or inbox. */
export type Ledger = {
  readonly tick: number
  readonly seen: number
  /** The other site's version vector, by its latest report. */
  readonly acked: VersionVector
  /** This site's version vector, by its latest report. */
  readonly reported: VersionVector
  /** When a new report last arrived, in Unix milliseconds; 0 if none has. */
  readonly heardMs: number
  /** For each unacknowledged bundle, when it was made, and its latest file, which is empty until it is sent. */
  readonly bundles: readonly { readonly id: BundleId; readonly madeMs: number; readonly file: string }[]
}

/** Leaves room to add to a number that the other site chose. */
const small = checked(count, (value) => value < 2 ** 48, 'a number above 2^48')
const id = record<BundleId>({ incarnation: u64, number: small })
const content = { id, end: vector, message: bytes } as const
const payload: Codec<Payload> = oneOf<Payload>('payload', {
  delta: [1, { ...content, base: vector }],
  piece: [2, { ...content, sequence: small, isLast: flag }],
})
const held = list(record<HeldRange>({ incarnation: u64, number: small, last: small }), 0, MAX_HELD_RANGES)
const report = record<BundleReport>({ tick: small, seen: small, have: vector, held, isDrained: flag })

/** Its version is in the header of the encrypted file. */
export const BUNDLE: Format<Bundle> = format(
  'a bundle',
  undefined,
  record<Bundle>({ report, payload: optional(payload) }),
)
export const PAYLOAD: Format<Payload> = format('a payload', 1, payload)
export const LEDGER: Format<Ledger> = format(
  'a ledger',
  1,
  record<Ledger>({
    tick: count,
    seen: count,
    acked: vector,
    reported: vector,
    heardMs: count,
    bundles: list(record<Ledger['bundles'][number]>({ id, madeMs: count, file: text(255) })),
  }),
)
