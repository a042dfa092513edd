/** Mutants of the S3 client, and of a backup's lock during an outage of its target. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const REQUESTS = 'src/ops/backup/s3-requests.test.ts'
const LOCK = 'src/ops/backup/lock.test.ts'
const BURSTS = 'src/ops/backup/bursts.long.test.ts'

export const BACKUP_TARGET_MUTANTS: readonly Mutant[] = [
  {
    name: 'target-guesses-addressing',
    bug: 'any success in virtual-hosted style counts, so a server that ignores the host gets objects in another bucket',
    edits: [
      {
        file: 'src/ops/backup/s3-addressing.ts',
        text: 'status === 200 && readListPage(body).ok',
        replacement: 'status === 200 && body.length > 0',
      },
    ],
    test: { file: REQUESTS, name: 'a server that ignores the host never gets an object without its bucket' },
  },
  {
    name: 'target-retries-in-step',
    bug: 'parallel requests are retried at the same instants',
    edits: [{ file: 'src/ops/backup/s3-requests.ts', text: 'halfMs * random.fraction()', replacement: 'halfMs' }],
    test: { file: REQUESTS, name: 'a burst is outlasted from the first request on, with random pauses' },
  },
  {
    name: 'target-reset-is-absence',
    bug: 'resets of the first connections are taken for a wrong address',
    edits: [
      { file: 'src/ops/backup/s3-requests.ts', text: "outcome.details['isReset'] !== true", replacement: 'true' },
    ],
    test: { file: REQUESTS, name: 'a burst is outlasted from the first request on, with random pauses' },
  },
  {
    name: 'target-trusts-one-put',
    bug: 'a server that ignores If-None-Match passes the probe',
    edits: [
      {
        file: 'src/ops/backup/s3-backend.ts',
        text: 'first === true && (await probe()) === false',
        replacement: 'first === true',
      },
    ],
    test: { file: REQUESTS, name: 'the probe decides by behaviour, and leaves nothing behind' },
  },
  {
    name: 'target-refreshes-in-parallel',
    bug: 'each waiting request calls the credentials function',
    edits: [
      {
        file: 'src/ops/backup/s3-credentials.ts',
        text: 'refreshing ??= callProvider',
        replacement: 'refreshing = callProvider',
      },
    ],
    test: {
      file: REQUESTS,
      name: 'credentials are cached until shortly before they expire, and outlive a failed refresh',
    },
  },
  {
    name: 'target-keeps-expired-token',
    bug: 'a token that expires soon after a refresh is not replaced',
    edits: [{ file: 'src/ops/backup/s3-credentials.ts', text: '!isExpired && ', replacement: '' }],
    test: {
      file: REQUESTS,
      name: 'an expired token is replaced once for all requests, and a denial does not flood the provider',
    },
  },
  {
    name: 'target-lock-revived',
    bug: 'a holder continues on its lapsed lock while another command takes over',
    edits: [
      { file: 'src/ops/backup/lock.ts', text: 'sinceRenewal() > VALID_MS; attempt++', replacement: 'false; attempt++' },
    ],
    test: {
      file: LOCK,
      name: 'a holder whose lock has lapsed continues only by taking the next number before anyone else',
    },
  },
  {
    name: 'target-delete-repeated-unchecked',
    bug: 'a delete that has timed out is repeated without a check of the lock',
    edits: [
      {
        file: 'src/ops/backup/lock.ts',
        text: 'repeatAfterTimeout(async () => check().then(remove))',
        replacement: 'check().then(async () => repeatAfterTimeout(remove))',
      },
    ],
    test: { file: LOCK, name: 'a delete that has timed out is not repeated once another command has the lock' },
  },
  {
    name: 'target-burst-ends-command',
    bug: 'a burst of over a minute fails a delete or a create-if-absent',
    edits: [
      { file: 'src/ops/backup/deadlines.ts', text: 'const STEP_ATTEMPTS = 3', replacement: 'const STEP_ATTEMPTS = 1' },
    ],
    test: { file: BURSTS, name: 'each command outlasts a burst of 503 at any request' },
  },
]
