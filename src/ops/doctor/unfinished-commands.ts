/**
 * Finds the restores and undos that are running or were interrupted, by what they keep in a space or bucket. Restores
 * that close a strong space show in the metrics instead (health/unfinished-restore.ts).
 */
import type { Client, SpaceInfo } from '../../client/index.ts'
import {
  decodeMissingParts,
  describeMissingPart,
  MISSING_PARTS_KEY,
  intentName,
  intentOfLease,
  isPinLeaseId,
  PIN_DURATION,
  RESTORE_MARKER_KEY,
  RESTORE_USER,
} from '../../protocol/wire/index.ts'
import { count, type Commands, type Finding } from '../health/index.ts'
import { fanOut } from './fan-out.ts'
import type { Skip } from './skipped-checks.ts'

const LIMIT = { timeoutMs: 2_000 } as const
/** Each space may need a login, and servers limit the password checks that wait. */
const CONCURRENCY = 16

export async function examineUnfinishedCommands(
  client: Client,
  spaces: readonly SpaceInfo[],
  { line }: Pick<Commands, 'line'>,
  skipping: Skip,
): Promise<readonly Finding[]> {
  // A space without a leader would only time out, and has a finding of its own.
  const serving = spaces.filter(({ kind, leader }) => kind === 'available' || leader !== undefined)
  const kinds = new Map(serving.map(({ name, shard, kind }) => [shard?.of ?? name, kind]))
  const examine = async ([name, kind]: readonly [string, SpaceInfo['kind']]): Promise<readonly Finding[]> => {
    const skip = skipping(`restores and undos in ${name}`)
    const [marker, holders = [], users = []] = await Promise.all([
      readMarker(client, name, kind).catch(skip),
      kind === 'strong' ? strongSpace(client, name).leaseHolders(LIMIT).catch(skip) : undefined,
      kind === 'strong' ? strongSpace(client, name).users.list(LIMIT).catch(skip) : undefined,
    ])
    const leases = [...holders]
    const pins = leases.map(([id]) => id).filter(isPinLeaseId)
    return [
      ...(name === 'default' ? leases.flatMap(([id, holder]) => intendedRestore(id, holder, line) ?? []) : []),
      ...(marker === undefined ? [] : [partialSpace(name, line)]),
      ...(marker === undefined && users.includes(RESTORE_USER) ? [leftoverUser(name, line)] : []),
      ...(pins.length === 0 ? [] : [unfinishedUndo(name, pins, line)]),
    ]
  }
  const [ofSpaces, buckets = [], missing = []] = await Promise.all([
    fanOut([...kinds], examine, CONCURRENCY),
    client.buckets.restoring(LIMIT).catch(skipping('restores of buckets')),
    kinds.has('default') ? missingParts(client, line).catch(skipping('restores and undos in default')) : undefined,
  ])
  return [...missing, ...ofSpaces.flat(), ...buckets.map((bucket) => closedBucket(bucket, line))]
}

const MAX_LISTED_PARTS = 10

async function missingParts(client: Client, line: Commands['line']): Promise<readonly Finding[]> {
  const [stored] = (await client.range({ key: MISSING_PARTS_KEY }, LIMIT)).kvs
  const decoded = stored && decodeMissingParts(stored.value)
  if (decoded?.ok !== true) return []
  const { parts } = decoded.value
  return [
    {
      code: 'restore-unfinished',
      severity: 'error',
      what: `The cluster was restored from a rescue backup, and still lacks ${count(parts.length, 'part')}.`,
      evidence: parts.slice(0, MAX_LISTED_PARTS).map((part) => `missing: ${describeMissingPart(part)}`),
      fix: `Restore them from an older backup with --all-spaces, or continue without them: ${line('restore --whole-cluster --abandon')}`,
    },
  ]
}

const strongSpace = (client: Client, name: string): Client => (name === 'default' ? client : client.space(name))

async function readMarker(client: Client, name: string, kind: SpaceInfo['kind']): Promise<unknown> {
  if (kind === 'available') return client.space(name, { kind }).register(RESTORE_MARKER_KEY).get(LIMIT)
  const space = kind === 'strong' ? strongSpace(client, name) : client.space(name, { kind: 'sharded' })
  return space.get(RESTORE_MARKER_KEY, LIMIT)
}

const partialSpace = (name: string, line: Commands['line']): Finding => ({
  code: 'restore-unfinished',
  severity: 'error',
  what: `The restore of the space ${name} is unfinished, so clients and backups get only a part of its data.`,
  evidence: [`${name} has the key ${RESTORE_MARKER_KEY}`],
  fix: `If it is not running, repeat it to resume, or keep the space as it is: ${line(`del ${RESTORE_MARKER_KEY} --space ${name}`)}`,
})

const leftoverUser = (name: string, line: Commands['line']): Finding => ({
  code: 'restore-unfinished',
  severity: 'warning',
  what: `The restore of the space ${name} has all its data, but was interrupted before it deleted its temporary user.`,
  evidence: [`${name} has the user ${RESTORE_USER}, with the role root and a random password that was never stored`],
  fix: `Delete it: ${line(`user delete ${RESTORE_USER} --space ${name}`)}`,
})

function intendedRestore(lease: bigint, holder: string | undefined, line: Commands['line']): Finding | undefined {
  const intent = intentOfLease(lease, holder)
  if (intent === undefined) return undefined
  return {
    code: 'restore-unfinished',
    severity: 'error',
    what: `The ${intentName(intent)} is unfinished, so clients and backups may lack its data.`,
    evidence: [`default has the lease ${lease.toString(16)}`],
    fix: `If it is not running, repeat it to resume, or give it up: ${line(`lease revoke ${lease.toString(16)}`)}`,
  }
}

const closedBucket = (name: string, line: Commands['line']): Finding => ({
  code: 'restore-unfinished',
  severity: 'error',
  what: `The restore of the bucket ${name} is unfinished, so it rejects clients.`,
  evidence: [`requests to ${name} get the status 503`],
  fix: `If it is not running, repeat it to resume, or open the bucket as it is: ${line(`bucket open ${name}`)}`,
})

const unfinishedUndo = (name: string, pins: readonly bigint[], line: Commands['line']): Finding => ({
  code: 'undo-unfinished',
  severity: 'warning',
  what: `An undo in the space ${name} is unfinished, so only some of its keys may be reverted.`,
  evidence: pins.map((lease) => `the lease ${lease.toString(16)} pins its history for ${PIN_DURATION} after it stops`),
  fix: `If it is not running, repeat it with the revision that this shows: ${line(`lease list --space ${name}`)}`,
})
