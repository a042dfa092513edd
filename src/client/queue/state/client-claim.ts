/** The transition from waiting to active, for servers without `take`. */
import { EMPTY, utf8 } from '../../../platform/base/index.ts'
import type { Compare, RequestOp, TxnRequest } from '../../../protocol/etcd/index.ts'
import { COMPARE_RESULT, COMPARE_TARGET, PUT_DEFAULTS, RANGE_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { codecs } from '../../codec.ts'
import { DEFAULT_METADATA, type JobMetadata } from '../job-metadata.ts'
import { keyIn, SETTINGS, type Records } from '../key-layout.ts'
import { versionOf } from './transition.ts'

const DEFAULT_METADATA_BYTES = codecs.json<JobMetadata>().encode(DEFAULT_METADATA)

/** Builds the raw claim transaction by hand, because this path runs thousands of times a second. */
export function claiming(
  records: Records,
  { text, lease, setAt }: { readonly text: string; readonly lease: bigint; readonly setAt: number },
  id: string,
  next: RequestOp | undefined,
): TxnRequest {
  const job = keyIn(records.jobs, id)
  const claim = keyIn(records.claims, id)
  const about = keyIn(records.about, id)
  const claimed = { ...PUT_DEFAULTS, key: claim, value: utf8(text), lease }
  return {
    compare: [
      versionOf(job, COMPARE_RESULT.greater),
      versionOf(claim, COMPARE_RESULT.equal),
      unchanged(records, setAt),
    ],
    success: [
      { type: 'put', put: claimed },
      { type: 'range', range: { ...RANGE_DEFAULTS, key: job } },
      { type: 'txn', txn: countAttempt(about) },
    ],
    failure: next === undefined ? [] : [next],
  }
}

/**
 * Rewrites the job's metadata key (or creates the default), whose version counts attempts. An attempt thus counts even
 * if it crashes the worker.
 */
function countAttempt(key: Uint8Array): TxnRequest {
  return {
    compare: [versionOf(key, COMPARE_RESULT.greater)],
    success: [
      { type: 'put', put: { ...PUT_DEFAULTS, key, ignoreValue: true } },
      { type: 'range', range: { ...RANGE_DEFAULTS, key } },
    ],
    failure: [
      { type: 'put', put: { ...PUT_DEFAULTS, key, value: DEFAULT_METADATA_BYTES } },
      { type: 'range', range: { ...RANGE_DEFAULTS, key } },
    ],
  }
}

function unchanged({ all }: Records, setAt: number): Compare {
  return {
    key: keyIn(all, SETTINGS),
    rangeEnd: EMPTY,
    result: COMPARE_RESULT.equal,
    target: COMPARE_TARGET.mod,
    operand: { type: 'mod', revision: setAt },
  }
}
