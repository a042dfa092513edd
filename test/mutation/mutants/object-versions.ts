/** Mutants in object versioning and lifecycle rules. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const found = (check: string, seeds: number): { scenario: string; check: string; seeds: number } => ({
  scenario: 'objects',
  check,
  seeds,
})

export const OBJECT_VERSION_MUTANTS: readonly Mutant[] = [
  {
    name: 'files-version-overwritten',
    bug: 'a server that does not know yet that a bucket is versioned overwrites the current version',
    edits: [
      { file: 'src/objects/s3/versioning/bucket-versioning.ts', text: 'deleteOp(bucketKey(bucket)),', replacement: '' },
      { file: 'src/objects/s3/write-unversioned.ts', text: 'neverVersioned(req.bucket), ', replacement: '' },
    ],
    ...found('version', 30),
  },
  {
    name: 'files-late-write-replaces-version',
    bug: 'a bucket that keeps versions still has the record that writes of older servers demand',
    edits: [
      { file: 'src/objects/s3/versioning/bucket-versioning.ts', text: 'deleteOp(bucketKey(bucket)),', replacement: '' },
    ],
    test: {
      file: 'src/objects/s3/versioning/bucket-versioning.test.ts',
      name: 'an older server’s delayed write fails on a versioned bucket, and its delayed CreateBucket hides nothing',
    },
  },
  {
    name: 'files-marker-frees-parts',
    bug: 'a delete marker frees the content of the version that it hides',
    edits: [
      {
        file: 'src/objects/s3/versioning/version-ops.ts',
        text: '...(content === undefined && !isNull\n        ? []',
        replacement: '...(content === undefined && !isNull ? freeBlobsOps(nullBlobs)',
      },
    ],
    test: {
      file: 'src/objects/s3/versioning/versions.long.test.ts',
      name: 'a bucket whose versioning is enabled and suspended matches the model',
    },
  },
  {
    name: 'files-null-twice',
    bug: 'a new null version does not replace an old one',
    edits: [
      {
        file: 'src/objects/s3/versioning/version-ops.ts',
        text: "isNull && oldNull !== ''\n      ?",
        replacement: "isNull && oldNull === '!' ?",
      },
    ],
    ...found('version-history', 10),
  },
  {
    name: 'files-next-not-compared',
    bug: 'an old version becomes the current one again although it was removed meanwhile',
    edits: [
      {
        file: 'src/objects/s3/versioning/delete-version.ts',
        text: '[unchanged(newest.key, newest.modRevision)]',
        replacement: '[unchanged(newest.key, newest.modRevision)].slice(1)',
      },
    ],
    ...found('version-history', 30),
  },
  {
    name: 'files-id-comes-again',
    bug: 'a key that is created again reuses the ids of removed versions',
    edits: [
      {
        file: 'src/objects/metadata/versions.ts',
        text: 'return countdown + random.slice(0, ID_DIGITS - NUMBER_DIGITS)',
        replacement: "return countdown + random.replaceAll(/./g, '0').slice(0, ID_DIGITS - NUMBER_DIGITS)",
      },
    ],
    test: {
      file: 'src/objects/s3/versioning/versions.long.test.ts',
      name: 'a bucket whose versioning is enabled and suspended matches the model',
    },
  },
  {
    name: 'files-versions-same-time',
    bug: 'two versions of a key in quick succession have the same timestamp',
    edits: [
      {
        file: 'src/objects/s3/versioning/version-ops.ts',
        text: 'Math.max(added.modifiedMs, (current?.modifiedMs ?? 0) + 1)',
        replacement: 'Math.max(added.modifiedMs, current?.modifiedMs ?? 0)',
      },
    ],
    test: {
      file: 'src/objects/s3/versioning/version-ops.test.ts',
      name: 'a version is dated after the one that it replaces, whatever the clock says',
    },
  },
  {
    name: 'files-undelete-over-new',
    bug: 'an undeleted object hides a version that was written meanwhile',
    edits: [
      {
        file: 'src/objects/s3/versioning/undelete.ts',
        text: 'unchanged(markerKey(req.bucket, req.key), marker.modRevision),',
        replacement: '',
      },
    ],
    test: {
      file: 'src/objects/s3/versioning/undelete.long.test.ts',
      name: 'undelete preserves a concurrent write',
    },
  },
  {
    name: 'files-rule-by-own-clock',
    bug: 'lifecycle rules use the clock of the server that applies them',
    edits: [
      { file: 'src/server/object-storage.ts', text: 'clock: server.clock }', replacement: 'clock: world.clock }' },
    ],
    test: {
      file: 'src/objects/placement-groups/stale-servers.long.test.ts',
      name: 'one clock that runs days ahead expires no object',
    },
  },
  {
    name: 'files-rule-counts-markers',
    bug: 'delete markers count towards the noncurrent versions that a lifecycle rule retains',
    edits: [
      {
        file: 'src/objects/s3/lifecycle/bucket-scan.ts',
        text: 'if (!isLatest && !head.isMarker) newer++',
        replacement: 'if (!isLatest) newer++',
      },
    ],
    test: {
      file: 'src/objects/s3/versioning/undelete.long.test.ts',
      name: 'NewerNoncurrentVersions retains that many versions, not counting delete markers',
    },
  },
  {
    name: 'files-check-skips-versions',
    bug: 'the check of all objects skips the content of versions that have an id',
    edits: [
      {
        file: 'src/objects/s3/check-objects.ts',
        text: '[BLOB_LISTS, VERSION_BLOB_LISTS] as const',
        replacement: '[BLOB_LISTS] as const',
      },
    ],
    test: {
      file: 'src/objects/s3/check-objects.test.ts',
      name: 'every lost or at-risk object is reported once, in pages that meet their deadline',
    },
  },
]
