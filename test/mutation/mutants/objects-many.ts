/** Object storage mutants that show only with very many objects, or after a whole day. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const MANY_OBJECTS_MUTANTS: readonly Mutant[] = [
  {
    name: 'many-files-first-page-compared',
    bug: 'a server reads only the first page of a placement group’s records, and treats all other blobs as orphans',
    edits: [
      {
        file: 'src/objects/placement-groups/group-scan.ts',
        text: 'stored.length === pageRecords',
        replacement: 'stored.length > pageRecords',
      },
    ],
    scenario: 'many-objects',
    check: 'durability',
    seeds: 3,
  },
  {
    name: 'many-files-few-shards-a-day',
    bug: 'the daily anti-entropy stops after its first batch of placement groups',
    edits: [
      {
        file: 'src/objects/placement-groups/anti-entropy-scheduler.ts',
        text: 'const group of all()',
        replacement: 'const group of all().slice(0, MAX_CONCURRENT)',
      },
    ],
    scenario: 'many-objects',
    check: 'replicas',
    seeds: 3,
  },
  {
    name: 'many-files-first-page-ended',
    bug: 'lifecycle rules are applied only to the first page of a bucket’s objects',
    edits: [
      { file: 'src/objects/s3/lifecycle/bucket-scan.ts', text: 'isOver: !isTruncated', replacement: 'isOver: true' },
    ],
    scenario: 'many-objects',
    check: 'orphaned-blobs',
    seeds: 3,
  },
  {
    name: 'many-files-check-ends-early',
    bug: 'a check that finds too many objects for one response reports that there are no more',
    edits: [
      {
        file: 'src/objects/s3/check-objects.ts',
        text: 'next: fromLatin1(next)',
        replacement: 'next: fromLatin1(next.slice(0, 0))',
      },
    ],
    scenario: 'many-objects',
    check: 'listing',
    seeds: 3,
  },
]
