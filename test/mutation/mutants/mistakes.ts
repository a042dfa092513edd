/** Mutants of the client's refusal of mistakes, and of what it keeps in a read-modify-write. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const inMistakes = (name: string): NonNullable<Mutant['test']> => ({ file: 'src/client/mistakes.test.ts', name })
const edit = (file: string, text: string, replacement: string): Mutant['edits'] => [
  { file: `src/client/${file}.ts`, text, replacement },
]

const REFUSED = inMistakes('each mistake is refused before its effect')
const DIRECT_READS = inMistakes('a function may not write a key that it has read only directly')
const KEPT_TTL = inMistakes('a read-modify-write keeps the TTL, unless it names another')

export const MISTAKE_MUTANTS: readonly Mutant[] = [
  {
    name: 'awaited-operation-dropped',
    bug: 'a transaction commits without an operation that its function has only awaited',
    edits: edit('keys/transact/run', 'unusedOperations.size > 0', 'unusedOperations.size > 1'),
    test: REFUSED,
  },
  {
    name: 'discarded-condition-commits',
    bug: 'a transaction commits without a condition that was added to it',
    edits: edit('keys/transaction', 'isExtended && !isExtensionUsed', 'isExtended && !isExtensionUsed && isCommitted'),
    test: REFUSED,
  },
  {
    name: 'direct-push-allowed',
    bug: 'a transaction function may write through calls that share their requests',
    edits: edit('keys/coalescing', 'directCalls?.checkWrite(operation.request)', ''),
    test: inMistakes('the direct writes of a transaction function are refused, and no other write'),
  },
  {
    name: 'direct-scan-unnoticed',
    bug: 'a function may overwrite a key that it has read with a direct scan',
    edits: edit('keys/transact/run', ' || ranges.some((span) => contains(span, name))', ' || ranges.length < 0'),
    test: DIRECT_READS,
  },
  {
    name: 'update-removes-ttl',
    bug: 'an update makes a key with a TTL permanent',
    edits: edit('watches/update', '(hasLease && !namesTtl)', '(hasLease && namesTtl)'),
    test: KEPT_TTL,
  },
  {
    name: 'transact-removes-ttl',
    bug: 'a transaction function makes a key permanent that it has read with a TTL',
    edits: edit('keys/transact/run', 'if (hasLease) this.#keepTtl(key)', 'if (!hasLease && value) this.#keepTtl(key)'),
    test: KEPT_TTL,
  },
  {
    name: 'write-back-drops-fields',
    bug: 'an update drops the fields of a newer release',
    edits: edit('watches/view-scope', 'outer?.keepsUnknownFields ?? true', 'outer?.keepsUnknownFields ?? false'),
    test: inMistakes('a write-back keeps the fields of a newer release unless told otherwise'),
  },
  {
    name: 'failed-value-stays-current',
    bug: 'current returns the last value after a permanent error',
    edits: edit('base/following-lifetime', "if (freshness.type === 'failed') throw freshness.error", ''),
    test: inMistakes('current throws instead of returning a value that gets no updates'),
  },
  {
    name: 'worker-write-taken-for-direct',
    bug: 'the worker’s own write is refused, because a transaction function has caused it',
    edits: edit(
      'queue/worker/attempt-driver',
      'directCalls.unchecked(() => this.#perform(effect))',
      'directCalls && this.#perform(effect)',
    ),
    test: {
      file: 'src/client/queue/steps/steps.long.test.ts',
      name: 'a mistake cannot be caught, and dead-letters the job at once',
    },
  },
  {
    name: 'kept-ttl-beats-named-lease',
    bug: 'a transaction function keeps the TTL of a key to which it gives a lease',
    edits: edit('keys/transact/write-buffer', 'const namesTtl = put.lease !== 0n || ', 'const namesTtl = '),
    test: KEPT_TTL,
  },
  {
    name: 'own-space-by-name-unchecked',
    bug: 'a transaction function writes directly to its own space, if it opens that by name',
    edits: edit('client', '? core : undefined', '? undefined : undefined'),
    test: inMistakes('the direct writes of a transaction function are refused, and no other write'),
  },
  {
    name: 'handler-drops-awaited-operation',
    bug: 'a job completes without an operation that its handler has only awaited',
    edits: edit('queue/worker/attempt-driver', 'unusedOperations.size === 0', 'unusedOperations.size <= 1'),
    test: inMistakes('a job does not complete without an operation that it has only awaited'),
  },
  {
    name: 'step-drops-awaited-operation',
    bug: 'a step completes without an operation that its body has only awaited',
    edits: edit('queue/steps/step', 'unusedOperations.size > 0', 'unusedOperations.size > 1'),
    test: inMistakes('a job does not complete without an operation that it has only awaited'),
  },
]
