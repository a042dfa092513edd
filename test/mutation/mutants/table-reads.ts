/** Bugs in what a query of a table refuses and costs, and in the tools around tables. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const [CLIENT, STORAGE] = ['src/client/tables', 'src/storage/mvcc/tables']
const [EVALUATION, SCHEDULER] = [`${STORAGE}/evaluation.ts`, 'src/cluster/member/requests/read-scheduler.ts']

const refusals = (name: string) => ({ file: `${CLIENT}/refusals.test.ts`, name })
const costs = (name: string) => ({ file: `${STORAGE}/costs.test.ts`, name })
const reads = (name: string) => ({ file: 'src/cluster/member/requests/key-requests.test.ts', name })
const REACH = refusals('a value that a query cannot reach is refused behind records without it')
const INCLUDE = refusals('an include gives the right record, or is refused')
const KEY = refusals('the id and the tenant are strings of the key')
const TOOL = refusals('a tool refuses a field or a type that no record has')
const LISTING = refusals('a tenant’s user lists the tables, and no other user does')
const LARGE = costs('a large aggregate counts its heap, and a refusal names the order of an index')

export const TABLE_READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'query-samples-one-record',
    bug: 'a path through an array finds nothing behind a record without it',
    edits: [
      {
        file: EVALUATION,
        text: 'this.#findUnreachable?.(row) !== undefined',
        replacement: 'this.#findUnreachable?.(row) === null',
      },
    ],
    test: REACH,
  },
  {
    name: 'index-hides-unreachable-values',
    bug: 'with an index, a condition on an array finds nothing',
    edits: [{ file: EVALUATION, text: 'maySkipAny && !isScanned', replacement: 'maySkipAny && isScanned' }],
    test: REACH,
  },
  {
    name: 'include-crosses-tenants',
    bug: 'a record includes one of another tenant',
    edits: [
      { file: `${CLIENT}/query.ts`, text: '&& other.tenant !== spec.tenant', replacement: "&& other.tenant === '~'" },
    ],
    test: INCLUDE,
  },
  {
    name: 'include-ignores-a-number',
    bug: 'an id that is a number includes nothing',
    edits: [
      {
        file: `${CLIENT}/reading.ts`,
        text: "typeof id === 'string' || id === undefined",
        replacement: "typeof id !== 'object' || id === undefined",
      },
    ],
    test: INCLUDE,
  },
  {
    name: 'condition-on-included-record',
    bug: 'a condition on an included record matches nothing',
    edits: [
      {
        file: `${CLIENT}/query-spec.ts`,
        text: 'steps.length > 1 && includes',
        replacement: 'steps.length > 2 && includes',
      },
    ],
    test: INCLUDE,
  },
  {
    name: 'tenant-read-from-the-record',
    bug: 'a condition on the tenant misses the records that do not store it',
    edits: [
      { file: `${CLIENT}/query-spec.ts`, text: "tenant === '')) return", replacement: 'tenant !== undefined)) return' },
    ],
    test: KEY,
  },
  {
    name: 'id-matches-no-number',
    bug: 'a number as an id matches nothing',
    edits: [{ file: `${CLIENT}/query-spec.ts`, text: '[false, 0].map', replacement: '[false].map' }],
    test: KEY,
  },
  {
    name: 'tool-sums-a-misspelt-field',
    bug: 'a tool sums a field that no record has',
    edits: [
      {
        file: `${CLIENT}/unknown-fields.ts`,
        text: 'if (sample !== undefined) refuse',
        replacement: "if (sample !== undefined && name === '') refuse",
      },
    ],
    test: TOOL,
  },
  {
    name: 'huge-record-is-serialized',
    bug: 'a client serializes a record that no request can hold',
    edits: [
      {
        file: `${CLIENT}/records.ts`,
        text: 'const MEASURED_DEPTH = 3',
        replacement: 'const MEASURED_DEPTH = 0',
      },
    ],
    test: refusals('a huge record is refused before it is serialized'),
  },
  {
    name: 'each-tenant-walks-the-changes',
    bug: 'a query reads all later writes again for each tenant',
    edits: [
      {
        file: EVALUATION,
        text: '{ revision, changes }, isReverse',
        replacement: "{ revision, ...(tenant === '' && { changes }) }, isReverse",
      },
    ],
    test: costs('a query of many tenants walks the later writes once'),
  },
  {
    name: 'page-never-leaves-its-index',
    bug: 'each page of a scan derives all records that have changed since its start',
    edits: [
      { file: `${STORAGE}/select-cursor.ts`, text: 'SORTED_SCAN_SHARE : 1', replacement: 'SORTED_SCAN_SHARE : 0' },
    ],
    test: costs('a page leaves its index once the later writes cost more than a scan'),
  },
  {
    name: 'groups-count-encoded-bytes',
    bug: 'concurrent aggregates exhaust the heap',
    edits: [
      {
        file: 'src/protocol/wire/table-groups.ts',
        text: 'this.groups.size * this.#heapBytesPerGroup',
        replacement: 'this.groups.size * Math.min(VALUE_BYTES, this.#heapBytesPerGroup)',
      },
    ],
    test: LARGE,
  },
  {
    name: 'refusal-hides-the-order',
    bug: 'a transaction is advised to add the limit that it has',
    edits: [
      {
        file: EVALUATION,
        text: "goal.type !== 'rows' || sortedCount > 0",
        replacement: "goal.type !== 'rows' || sortedCount >= 0",
      },
    ],
    test: LARGE,
  },
  {
    name: 'each-space-has-the-whole-heap',
    bug: 'the reads of many shards together exhaust the heap',
    edits: [
      {
        file: SCHEDULER,
        text: 'memory.heldBytes > memory.heldReadBytes',
        replacement: 'heldBytes > memory.heldReadBytes',
      },
    ],
    test: reads('the spaces of a server share one limit on partial results'),
  },
  {
    name: 'one-query-has-the-whole-heap',
    bug: 'one aggregate exhausts a small heap',
    edits: [
      { file: SCHEDULER, text: '> reads.memory.maxSelectBytes', replacement: '> 9 * reads.memory.maxSelectBytes' },
    ],
    test: reads('a query of a table fails before it outgrows the heap'),
  },
  {
    name: 'any-user-lists-tables',
    bug: 'a user without a tenant reads the declarations',
    edits: [
      {
        file: 'src/replication/replica/auth/authorization.ts',
        text: 'return covers(read, keyRange(key, rangeEnd))',
        replacement: 'return keyRange(key, rangeEnd).start.length > 0',
      },
    ],
    test: LISTING,
  },
  {
    name: 'duplicates-of-one-shard',
    bug: 'a sharded table is searched for duplicates without its tenants',
    edits: [
      {
        file: `${CLIENT}/duplicates.ts`,
        text: 'of declaration.perTenant ?',
        replacement: 'of !declaration.perTenant ?',
      },
    ],
    test: refusals('a new constraint is checked against the tenants of all shards'),
  },
  {
    name: 'doctor-misses-duplicates',
    bug: 'the doctor overlooks a single repeated value',
    edits: [
      {
        file: 'src/ops/doctor/duplicates.ts',
        text: 'found.groups.length === 0',
        replacement: 'found.groups.length <= 1',
      },
    ],
    test: {
      file: 'src/ops/doctor/duplicates.test.ts',
      name: 'the duplicates under a stored constraint are listed by tenant',
    },
  },
  {
    name: 'reclaim-keeps-inline-objects',
    bug: 'an erased object stays in the history of the metadata',
    edits: [
      {
        file: 'src/cli/cluster/reclaim.ts',
        text: 'const erasesObjects = named !== undefined',
        replacement: "const erasesObjects = named === ''",
      },
    ],
    test: {
      file: 'test/docs/erasing.long.test.ts',
      name: 'reclaim erases the content of a deleted inline object on every server',
    },
  },
]
