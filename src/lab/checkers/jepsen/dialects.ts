/** The semantic differences between history formats. */
import { type Edn, printEdn } from './edn.ts'
import type { EventType, Format } from './events.ts'

export type Dialect = {
  /** What a read of `nil` means: the register was empty (`absent`), or the result is `unknown`. */
  readonly readOfNil: 'absent' | 'unknown'
  /** What a `fail` of a compare-and-set means: the comparison failed (`mismatch`), or it `never` ran. */
  readonly failedCas: 'mismatch' | 'never'
  /** A register's initial value, in EDN. */
  readonly initial: string
}

/**
 * Jepsen's etcd test begins with an empty register, and reports a compare-and-set that found another value as failed,
 * as etcd does. Knossos's files begin with 0.
 */
export const DIALECTS: { readonly [Name in Format]: Dialect } = {
  'jepsen-log': { readOfNil: 'absent', failedCas: 'mismatch', initial: 'nil' },
  edn: { readOfNil: 'unknown', failedCas: 'never', initial: '0' },
  skein: { readOfNil: 'absent', failedCas: 'never', initial: 'nil' },
}

/** Whether a compare-and-set's completion means that its comparison failed. */
export function isMismatch(end: EventType, response: Edn, request: Edn, { failedCas }: Dialect): boolean {
  if (end === 'ok') return response.kind === 'boolean' && !response.value
  // A failed compare-and-set whose value does not echo the request carries an error, such as `:timed-out`, and is no
  // mismatch.
  return end === 'fail' && failedCas === 'mismatch' && printEdn(response) === printEdn(request)
}
