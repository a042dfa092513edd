/** Bugs in which one path misses a guarantee that the others keep. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const testIn = (file: string, name: string) => ({ file: `src/${file}.test.ts`, name })
const edit = (file: string, text: string, replacement: string) => [{ file: `src/${file}.ts`, text, replacement }]

const COMMITS = 'client/queue/producer/whole-commits'
const REUSED = testIn('client/own-bytes', 'a write stores what its buffer held when it was called')
const GRANT = testIn('client/leases/ttl-leases', 'a call’s own timeout applies to the grant of its lease')

export const DEFAULT_GAP_MUTANTS: readonly Mutant[] = [
  {
    name: 'follow-up-cancelled-for-its-run',
    bug: 'a transaction cancels a follow-up, and commits although the run continues',
    edits: edit(
      'client/queue/producer/cancel',
      'hasBegun(results[0]))',
      "hasBegun(results[0]) && results[0].state.type !== 'active')",
    ),
    test: testIn(COMMITS, 'a transaction does not cancel a follow-up in place of its run'),
  },
  {
    name: 'named-space-skips-flush',
    bug: 'a handler that opens its own space by name misses an earlier job’s write',
    edits: edit('client/client', 'sameSpace?.deferredWrites ?? ', ''),
    test: testIn(COMMITS, 'a handler sees earlier jobs’ writes through the name of its space'),
  },
  {
    name: 'encoded-value-shares-buffer',
    bug: 'a push stores what the caller writes into its buffer afterwards',
    edits: edit('client/base/codec', "toOwnBytes('the value', bytes)", "toOwnBytes('the value', bytes) && bytes"),
    test: REUSED,
  },
  {
    name: 'upload-shares-buffer',
    bug: 'an upload stores what the caller writes into its buffer afterwards',
    edits: edit(
      'client/objects/upload',
      "toOwnBytes('the body', bytes)",
      "toOwnBytes('', '') && toBytes('the body', bytes)",
    ),
    test: REUSED,
  },
  {
    name: 'ttl-grant-not-repeated',
    bug: 'a put with a TTL fails after the client’s timeout, although it has a longer one',
    edits: edit('client/keys/grant-wait', 'if (!isTransient(error))', 'if (isTransient(error))'),
    test: GRANT,
  },
  {
    name: 'lock-grant-not-repeated',
    bug: 'a lock fails after the client’s timeout, although it has a longer one',
    edits: edit('client/base/wait-scope', 'scope.retry(grant)', 'grant()'),
    test: GRANT,
  },
  {
    name: 'bounded-read-ignores-owner-lease',
    bug: 'a replaced server serves atMostStaleMs from its old state',
    edits: edit('cluster/spaces/available-freshness', 'stalenessMs() <= ms', 'stalenessMs() >= 0'),
    test: testIn('lab/scenarios/archive/acknowledge.long', 'a server that is cut off keeps the bound of atMostStaleMs'),
  },
  {
    name: 'lambda-disk-persists',
    bug: 'Lambda’s /tmp counts as a volume',
    edits: edit('platform/world/node/file-systems', "mountOf('/tmp')", "mountOf('/')"),
    test: testIn('platform/world/node/file-systems', 'on a dyno and on Lambda, only a volume is persistent'),
  },
  {
    name: 'unset-deployment-is-false',
    bug: 'an unset variable turns handOver off where there is no volume',
    edits: edit('ops/archive/settings', 'lacksDeployment: true', 'lacksDeployment: false'),
    test: testIn('ops/archive/settings', 'an undefined handOver is refused where there is no volume'),
  },
]
