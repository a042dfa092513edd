/** Bugs in what an upgraded index does with odd records, in its change stamps, and in a schema's defaults and audit. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const STORAGE = 'src/storage/mvcc/indexes'
const CLIENT = 'src/client/keys/indexes'
const [SCAN, STAMPS] = [`${STORAGE}/index-scan.ts`, 'src/storage/mvcc/legacy-indexes/change-stamps.ts']
const SCHEMAS = `${CLIENT}/schemas.long.test.ts`

const MODEL = { file: `${STORAGE}/odd-records.long.test.ts`, name: 'odd records agree with a plain model' }
const PASSES = { ...MODEL, name: 'long values that outgrow the memory of a scan keep their order' }
const CENSUS = {
  file: `${STORAGE}/upgrade.test.ts`,
  name: 'an upgrade keeps the entries, and counts the unreadable records beside writes',
}
const PHASES = { ...CENSUS, name: 'an upgrade continues a build, restarts a failed index, and leaves a dropped one' }
const GUARDS = { ...CENSUS, name: 'only a change of its members conflicts with a large count' }
const AUDIT = { file: SCHEMAS, name: 'only the queries that would miss a transformed record reject' }
const MIXED = {
  file: 'src/lab/scenarios/mixed/features.long.test.ts',
  name: 'indexes and live queries agree with their records beside an undo and a restore',
}

export const TOTAL_INDEX_MUTANTS: readonly Mutant[] = [
  {
    name: 'index-orders-by-cut-value',
    bug: 'a scan returns cut entries before it has read all with the same first bytes',
    edits: [
      {
        file: SCAN,
        text: 'this.#reverse ? successor(start) : start',
        replacement: 'this.#reverse ? start : successor(start)',
      },
    ],
    test: MODEL,
  },
  {
    name: 'index-bound-is-cut',
    bug: 'a long bound excludes the cut entries below it',
    edits: [
      {
        file: `${STORAGE}/stored-entries.ts`,
        text: 'successor(end.slice(0, MAX_ENTRY_BYTES))',
        replacement: 'end.slice(0, MAX_ENTRY_BYTES)',
      },
    ],
    test: MODEL,
  },
  {
    name: 'index-skips-oversized',
    bug: 'a query misses a record with an oversized array',
    edits: [{ file: SCAN, text: 'mayHaveOdd(this.#index)', replacement: 'false' }],
    test: MODEL,
  },
  {
    name: 'index-cut-entries-collide',
    bug: 'two records with the same first bytes share one entry',
    edits: [
      {
        file: `${STORAGE}/stored-entries.ts`,
        text: 'latin1(version.subarray(0, STORED_HEADER_BYTES))',
        replacement: "'0'.repeat(STORED_HEADER_BYTES)",
      },
    ],
    test: MIXED,
  },
  {
    name: 'index-ends-with-first-pass',
    bug: 'a scan loses the entries that did not fit its memory',
    edits: [{ file: SCAN, text: '{ from: window.to, to: this.#interval.to }', replacement: 'NO_ENTRIES' }],
    test: PASSES,
  },
  {
    name: 'index-counts-record-twice',
    bug: 'a write counts a record that the count after an upgrade has yet to reach',
    edits: [
      {
        file: `${STORAGE}/field-index.ts`,
        text: 'key < totals.uncountedFrom',
        replacement: 'key <= totals.uncountedFrom',
      },
    ],
    test: CENSUS,
  },
  {
    name: 'index-stays-failed',
    bug: 'an upgrade leaves a failed index as it is',
    edits: [
      {
        file: `${STORAGE}/index-commands.ts`,
        text: "index.phase.type === 'failed' ? UNBUILT : index.phase",
        replacement: 'index.phase',
      },
    ],
    test: PHASES,
  },
  {
    name: 'index-stamp-misses-move',
    bug: 'a large count misses a record that moves to another head',
    edits: [{ file: STAMPS, text: 'if (length > shared) this', replacement: 'if (shared < 0) this' }],
    test: GUARDS,
  },
  {
    name: 'index-stamp-misses-oversized',
    bug: 'a large count misses a record with an oversized array',
    edits: [{ file: STAMPS, text: 'if (arrayAt < 0) return own', replacement: 'if (arrayAt < 9) return own' }],
    test: { ...CENSUS, name: 'a record with an oversized array conflicts with the large counts of its team' },
  },
  {
    name: 'index-stamps-not-saved',
    bug: 'a restarted replica has lost its change stamps',
    edits: [{ file: STAMPS, text: 'writer.defer(this.#firstKey, this.#save)', replacement: 'void writer' }],
    test: GUARDS,
  },
  {
    name: 'index-stamps-rolled-back-write',
    bug: 'a write that was rolled back sets stamps, on some replicas only',
    edits: [{ file: `${STORAGE}/field-indexes.ts`, text: 'this.legacy.stamps.abort()', replacement: '' }],
    test: GUARDS,
  },
  {
    name: 'index-trusts-older-stamps',
    bug: 'a large count misses the writes from when the index was dropped',
    edits: [
      {
        file: `${STORAGE}/index-compare.ts`,
        text: 'index.totals.stampedAfter <= decoded.read.revision',
        replacement: 'true',
      },
    ],
    test: GUARDS,
  },
  {
    name: 'index-infers-time',
    bug: 'a default that is the time makes a new index for each process',
    edits: [
      {
        file: `${CLIENT}/inferred-defaults.ts`,
        text: ' || mayBeTime(value)',
        replacement: ' || (mayBeTime(value) && false)',
      },
    ],
    test: { file: SCHEMAS, name: 'only constant scalar defaults are inferred' },
  },
  {
    name: 'index-audit-stops-early',
    bug: 'a client checks only the first records against its schema',
    edits: [{ file: `${CLIENT}/schema-audit.ts`, text: 'ofLaterQuery: 100', replacement: 'ofLaterQuery: 0' }],
    test: AUDIT,
  },
  {
    name: 'index-audit-rejects-all',
    bug: 'one misleading record makes every query reject',
    edits: [
      {
        file: `${CLIENT}/schema-audit.ts`,
        text: 'this.#rejectAny(isMissed, limits)',
        replacement: 'this.#rejectAny(() => true, limits)',
      },
    ],
    test: AUDIT,
  },
  {
    name: 'refused-suspension-repeats',
    bug: 'a worker retries a suspension that the servers will always refuse',
    edits: [
      {
        file: 'src/client/queue/worker/attempt-driver.ts',
        text: "ending.type === 'requeue' && isPermanent",
        replacement: "ending.type === 'fail' && isPermanent",
      },
    ],
    test: {
      file: `${CLIENT}/indexes.long.test.ts`,
      name: 'a wait that the servers refuse to suspend is dead-lettered',
    },
  },
]
