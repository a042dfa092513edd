/** Marks the writes without which a claimed job cannot finish. A full store keeps some room for them. */
import { memoize } from '../../platform/base/index.ts'
import type { Metadata } from '../../protocol/http/index.ts'
import { CLAIMED_METADATA } from '../../protocol/wire/index.ts'
import type { CallOptions } from './options.ts'

/** Registered, because BullMQ's back end may get a client of another copy of the package. */
const IS_CLAIMED: unique symbol = Symbol.for('skein.claimed')

type MarkedOptions = CallOptions & { readonly [IS_CLAIMED]?: true }

/** The options of such a write. What a job can do without, such as its progress, must not take that room. */
export const CLAIMED: MarkedOptions = { [IS_CLAIMED]: true }

export const isClaimed = (options: MarkedOptions | undefined): boolean => options?.[IS_CLAIMED] === true

/** The same object for all such writes, so that a connection encodes it once. */
export const withClaimed: (metadata: Metadata) => Metadata = memoize((metadata: Metadata) =>
  new Map(metadata).set(CLAIMED_METADATA, '1'),
)
