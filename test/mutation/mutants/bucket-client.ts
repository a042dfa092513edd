/** Mutants of `client.bucket` and of the requests that servers presign for it. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const REQUESTS = 'src/client/objects/requests.ts'
const DOWNLOAD = 'src/client/objects/download.ts'
const FAILOVER_TESTS = 'src/client/objects/failover.long.test.ts'
const SOURCE_TESTS = 'src/client/objects/source.long.test.ts'
const RESUMES = 'a download resumes after its connection fails, but not with another object'

export const BUCKET_CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: 'bucket-hides-unknown-outcome',
    bug: 'a put that may have committed is reported as failed',
    edits: [
      { file: REQUESTS, text: 'mayHaveCommitted ||= transfer.isCommitting', replacement: 'mayHaveCommitted ||= false' },
    ],
    test: {
      file: 'src/client/objects/responses.long.test.ts',
      name: 'no response of a proxy passes for a stored, a missing or a downloaded object',
    },
  },
  {
    name: 'bucket-range-ignored',
    bug: 'a download returns the bytes from the start of the object instead of its range',
    edits: [
      { file: DOWNLOAD, text: '`bytes=${offset}-', replacement: '`bytes=0-' },
      { file: DOWNLOAD, text: '!isContent(head, range) || ', replacement: '' },
    ],
    scenario: 'objects',
    check: 'bucket-client',
    seeds: 30,
    needs: ({ seed }) => seed % 11 >= 8,
  },
  {
    name: 'bucket-range-always-fails',
    bug: 'every ranged download fails with an error that a fault could also cause',
    edits: [{ file: DOWNLOAD, text: '`bytes=${offset}-', replacement: '`bytes=0-' }],
    scenario: 'objects',
    check: 'alive',
    seeds: 30,
    needs: ({ seed }) => seed % 11 >= 8,
  },
  {
    name: 'bucket-resends-put',
    bug: 'a put whose response was lost is repeated over a later write',
    edits: [{ file: REQUESTS, text: "fields.set('if-match', IMPOSSIBLE_ETAG)", replacement: 'void IMPOSSIBLE_ETAG' }],
    test: { file: FAILOVER_TESTS, name: 'a put whose response is lost never undoes a later write' },
  },
  {
    name: 'bucket-resumes-other-object',
    bug: 'a resumed download continues with the bytes of the object that has replaced its own',
    edits: [{ file: DOWNLOAD, text: "headers.set('if-match',", replacement: "headers.set('x-match'," }],
    test: { file: FAILOVER_TESTS, name: RESUMES },
  },
  {
    name: 'bucket-retry-fails-own-condition',
    bug: 'the retry of a conditional put fails against the object that its first attempt has written',
    edits: [{ file: 'src/client/objects/upload.ts', text: "'amz-sdk-invocation-id'", replacement: "'attempt'" }],
    test: { file: FAILOVER_TESTS, name: 'a put whose response is lost recognizes its own write' },
  },
  {
    name: 'bucket-stores-used-stream',
    bug: 'a web stream that was read before replaces the object with its rest',
    edits: [
      {
        file: 'src/client/objects/source.ts',
        text: 'if (isDisturbed(stream))',
        replacement: 'if (isDisturbed(stream) && stream.locked)',
      },
    ],
    test: { file: SOURCE_TESTS, name: 'a stream that was partly read, cancelled or locked is refused' },
  },
  {
    name: 'bucket-trusts-empty-blob',
    bug: 'a Blob that reports size 0 is stored as empty without being read',
    edits: [{ file: 'src/client/objects/upload.ts', text: '|| size <= 0', replacement: '|| size < 0' }],
    test: { file: SOURCE_TESTS, name: 'a Blob is stored whole or not at all, whatever size it reports' },
  },
  {
    name: 'bucket-presigned-as-root',
    bug: 'every user’s transfers have the permissions of root',
    edits: [
      { file: 'src/objects/s3/browse-handlers.ts', text: "caller.name === 'root'", replacement: "caller.name !== ''" },
    ],
    test: {
      file: 'src/client/objects/bucket.long.test.ts',
      name: 'calls have the permissions that the user has at the time',
    },
  },
  {
    name: 'bucket-stores-failed-stream',
    bug: 'a stream that fails while its upload waits is stored as complete',
    edits: [{ file: 'src/client/objects/source.ts', text: 'throw current.error', replacement: 'return' }],
    test: {
      file: 'src/client/objects/source.test.ts',
      name: 'a stream that emits an error and ends during the wait fails with that error',
    },
  },
  {
    name: 'bucket-trusts-status',
    bug: 'a proxy’s empty 200 acknowledges a put',
    edits: [{ file: 'src/client/objects/responses.ts', text: 'return hasMd5Etag(head)', replacement: 'return true' }],
    test: {
      file: 'src/client/objects/responses.long.test.ts',
      name: 'no response of a proxy passes for a stored, a missing or a downloaded object',
    },
  },
]
