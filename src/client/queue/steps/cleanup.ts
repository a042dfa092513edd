/**
 * Plans what is deleted together with a job that has steps: those, and the results of its children. They are only
 * deletions, which a full store accepts. What a role may not delete is left to the sweep (`sweep.ts`), or expires.
 */
import { jsonObjectIn } from '../../../protocol/wire/index.ts'
import { commitUnconditionally } from '../../keys/unconditional-txn.ts'
import type { CallOptions } from '../../rpc/index.ts'
import { recordsOf } from '../key-layout.ts'
import { hasCode, type Session } from '../session.ts'
import { dropChildResults } from '../state/finished.ts'
import { removeRun } from '../state/runs.ts'
import { branch, exists, missing, type Writes } from '../state/transition.ts'
import { childPrefix, isMarkedPushTime, isRunName, runNamedBy, runPrefix, type RunHeader } from './format.ts'

export type RunHost = Pick<Session, 'client' | 'records'>

/** Keeps a page of removals within one transaction. Results in further queues expire. */
const MAX_CHILD_QUEUES = 16

/** Undefined if the key is an application's, which has neither the checksum of its id nor a marked push time. */
export function headerIn(
  run: string,
  bytes: Uint8Array | undefined,
): Required<Omit<RunHeader, 'keyPrefix'>> | undefined {
  if (!isRunName(run) || bytes === undefined) return undefined
  const { id, pushedMs, childQueues, isCancelled } = jsonObjectIn(bytes) ?? {}
  if (typeof id !== 'string' || !run.startsWith(runPrefix(id))) return undefined
  if (typeof pushedMs !== 'number' || !isMarkedPushTime(pushedMs)) return undefined
  const listed: readonly unknown[] = Array.isArray(childQueues) ? childQueues : []
  return {
    id,
    pushedMs,
    childQueues: listed.filter((name) => typeof name === 'string'),
    isCancelled: isCancelled === true,
  }
}

export function ignoreDenial(error: unknown): undefined {
  if (!hasCode(error, 'permission-denied')) throw error
}

/** Rejects unless the user may delete the results of the run's children. Servers also authorise a branch that never runs. */
export async function checkChildAccess(children: RunHost, run: string, options?: CallOptions): Promise<void> {
  const { client, records } = children
  const never = [exists(records.results, childPrefix(run)), missing(records.results, childPrefix(run))]
  await commitUnconditionally(client, [branch(records, never, [dropChildResults(records, run)])], options)
}

export async function planRunRemoval(
  { client, records }: RunHost,
  run: string,
  options?: CallOptions,
): Promise<Writes> {
  const writes: Writes[number][] = []
  const header = await records.workflows.getMany([run], options).catch(ignoreDenial)
  if (header === undefined) return writes
  writes.push(...removeRun(records, run))
  for (const name of headerIn(run, header[0]?.bytes)?.childQueues.slice(0, MAX_CHILD_QUEUES) ?? []) {
    const children = recordsOf(client, name)
    const isAllowed = await checkChildAccess({ client, records: children }, run, options).then(() => true, ignoreDenial)
    if (isAllowed === true) writes.push(dropChildResults(children, run))
  }
  return writes
}

/** What each job owns, for a transition that removes it. Its writes apply only if its metadata is unchanged. */
export async function readOwned(
  host: RunHost,
  section: 'about' | 'why',
  ids: readonly string[],
  options?: CallOptions,
): Promise<ReadonlyMap<string, Writes>> {
  const view = host.records[section]
  const owned = new Map<string, Writes>()
  const found = ids.length === 0 ? [] : ((await view.getMany(ids, options).catch(ignoreDenial)) ?? [])
  const plans = found.map(async (metadata) => {
    const run = runNamedBy(metadata?.bytes)
    if (metadata === undefined || run === undefined) return
    const isUnchanged = view.when(metadata.key).modRevision.equals(metadata.modRevision)
    owned.set(metadata.key, [branch(host.records, [isUnchanged], await planRunRemoval(host, run, options))])
  })
  await Promise.all(plans)
  return owned
}
