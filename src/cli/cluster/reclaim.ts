/**
 * `skein reclaim`: reopens a space at its quota after its data was deleted, or erases the history of a named one. It
 * compacts, defragments and disarms.
 */
import { readFreeQuota, type Client } from '../../client/index.ts'
import { formatSize } from '../../ops/health/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import {
  describePin,
  isPinLeaseId,
  OBJECT_METADATA_SPACE,
  pinnedRevision,
  type Erasure,
} from '../../protocol/wire/index.ts'
import { CLIENT_OPTIONS, withClient, type CommandSession } from '../client-session.ts'
import type { Command } from '../command.ts'
import { commandName } from '../command-name.ts'
import { EXIT, exitCodeOf, refuse, usage } from '../exit.ts'
import { option, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { quotaAlarms, strongSpaces } from './alarm.ts'
import { DEFRAG_TIMEOUT_MS, defragmentEach } from './defrag.ts'
import { reachableAddresses } from './survey.ts'

export const RECLAIM_COMMAND: Command = {
  name: 'reclaim',
  group: 'storage',
  summary: 'free the space of deleted data, and let a full store accept writes again',
  usage: '[--space NAME]',
  options: {
    space: option('NAME', 'a strong space, also without an alarm (default: each one with a NOSPACE alarm)'),
    ...CLIENT_OPTIONS,
  },
  details: [
    'Delete data first. This checks that enough would be free, compacts the space, defragments every server, and disarms the NOSPACE alarm.',
    'It discards the space’s history, except what a running undo pins: earlier changes can no longer be undone, read or watched.',
    'Exits with 1 if a server could not be defragmented, or if less than a sixteenth of a space’s quota would be free. That space keeps its history and its alarm.',
    'With --space, it also erases the inline content of deleted objects, and exits with 1 unless every server has erased both from its files. Cached responses can hold values too: a second run after 25 minutes erases those.',
  ],
  examples: ['reclaim', 'reclaim --space orders'],
  run(parsed, output) {
    if (parsed.positionals.length > 0)
      usage(`skein reclaim takes options only, not ${JSON.stringify(parsed.positionals[0])}`)
    return withClient(parsed, (client, session) => reclaim(client, session, parsed, output))
  },
}

/** With less, the next few writes would raise the alarm again. */
const MIN_FREE_FRACTION = 1 / 16

/** `pins` describes the history pins that keep `revision` below the current one. */
type Compaction = { readonly type: 'compacted'; readonly revision: number; readonly pins: readonly string[] }
type Shortage = { readonly type: 'too-full'; readonly freeBytes: number; readonly pins: readonly string[] }
/** By the name of the space. */
type Compactions = ReadonlyMap<string, Compaction>

const spaceOf = (client: Client, name: string): Client => (name === 'default' ? client : client.space(name))

async function reclaim(client: Client, session: CommandSession, parsed: Parsed, output: Output): Promise<number> {
  const timeoutMs = session.options.timeoutMs ?? DEFRAG_TIMEOUT_MS
  const named = parsed.text('space')
  const erasesObjects = named !== undefined
  let code: number = EXIT.ok
  // A space without a quorum must not keep the others from accepting writes again.
  const forEachSpace = async (names: readonly string[], step: (name: string) => Promise<void>): Promise<void> => {
    for (const name of names)
      await step(name).catch((error: unknown) => {
        if (!(error instanceof SkeinError) || named !== undefined) throw error
        output.progress(`skein: the space ${name} is not reclaimed: ${error.message}`)
        code = Math.max(code, exitCodeOf(error))
      })
  }

  const full: string[] = []
  await forEachSpace(named === undefined ? await strongSpaces(client) : [named], async (name) => {
    if (named !== undefined || (await quotaAlarms(spaceOf(client, name))).length > 0) full.push(name)
  })
  if (full.length === 0) {
    if (code === EXIT.ok)
      output.progress('No space has a NOSPACE alarm, so nothing was changed. --space names another.')
    return code
  }

  const addresses = await reachableAddresses(client, session.endpoints.addresses)
  const defragmentAndReopen = async (compactions: Compactions): Promise<void> => {
    const names = Array.from(compactions.keys())
    const remains = new Map(Array.from(compactions, ([name, { pins }]) => [name, [...pins]]))
    const onErased = (address: string, erasure: Erasure | undefined): void => {
      if (erasure === undefined)
        return output.progress(`skein: ${address} reports no erasure, so its WAL may keep deleted values`)
      for (const [name, { revision }] of compactions) {
        const reason = whyNotErased(erasure, name, revision) ?? (erasesObjects ? whyObjectsRemain(erasure) : undefined)
        if (reason !== undefined) remains.get(name)?.push(`${address} ${reason}`)
      }
    }
    for (const address of addresses) await catchUp(session, address, names)
    code = Math.max(code, await defragmentEach(client, addresses, timeoutMs, output, { erasesObjects, onErased }))
    await forEachSpace(names, async (name) => {
      const reasons = remains.get(name) ?? []
      reportRemains(name, reasons, output)
      const freeBytes = await reopen(client, session, name)
      // Without --space, the task is to accept writes again.
      if (named !== undefined && reasons.length > 0) code = Math.max(code, EXIT.refused)
      else reportReclaimed(name, freeBytes, output)
      if (named !== undefined && reasons.length === 0 && !output.json)
        output.progress('Cached responses may still hold deleted values. To erase them, repeat this after 25 minutes.')
    })
  }

  const compacted = new Map<string, Compaction>()
  const tooFull: string[] = []
  await forEachSpace(full, async (name) => {
    const outcome = await compactIfEnough(client, session, name, output)
    if (outcome.type === 'compacted') compacted.set(name, outcome)
    else tooFull.push(name)
  })
  if (compacted.size + tooFull.length > 0) await defragmentAndReopen(compacted)

  // The forecast cannot tell how much a defragmentation frees, which discards nothing. So it is repeated after one.
  const compactedLater = new Map<string, Compaction>()
  await forEachSpace(tooFull, async (name) => {
    const outcome = await compactIfEnough(client, session, name, output)
    if (outcome.type === 'compacted') return void compactedLater.set(name, outcome)
    for (const pin of outcome.pins) output.progress(`skein: ${pin}`)
    const shortage = `only ${formatSize(Math.max(0, outcome.freeBytes))} of its quota would be free`
    return refuse(
      'quota-exceeded',
      `${shortage}, so its history and any alarm stay: delete more, or raise --quota-bytes`,
    )
  })
  if (compactedLater.size > 0) await defragmentAndReopen(compactedLater)
  return code
}

/** Undefined if the server's files have nothing that the compaction at `revision` discards. */
function whyNotErased({ isLogPurged, replicas }: Erasure, name: string, revision: number): string | undefined {
  if (!isLogPurged) return 'has a full disk, and no room to rewrite its WAL'
  const replica = replicas.find(({ space }) => space === name)
  if (replica === undefined || replica.removedRevision >= revision) return undefined
  return replica.compactedRevision < revision ? 'lags, and has not applied the compaction' : 'is still removing it'
}

function whyObjectsRemain({ replicas, objectRevision }: Erasure): string | undefined {
  const replica = replicas.find(({ space }) => space === OBJECT_METADATA_SPACE)
  if (replica === undefined || (objectRevision > 0 && replica.removedRevision >= objectRevision)) return undefined
  const cause =
    objectRevision === 0
      ? 'it runs an older release, or their metadata has no quorum'
      : 'their compaction is unfinished'
  return `keeps the content of deleted objects: ${cause}`
}

function reportRemains(name: string, reasons: readonly string[], output: Output): void {
  if (reasons.length === 0) return
  if (output.json) return output.object({ event: 'not-erased', space: name, reasons })
  for (const reason of reasons) output.progress(`skein: the history of ${name} is not erased: ${reason}`)
  return output.progress(`  To erase it, repeat this later: ${commandName()} reclaim --space ${name}`)
}

/** Discards the history, or else resolves with how little that would free. */
async function compactIfEnough(
  client: Client,
  session: CommandSession,
  name: string,
  output: Output,
): Promise<Compaction | Shortage> {
  const space = spaceOf(client, name)
  const timeoutMs = session.options.timeoutMs ?? DEFRAG_TIMEOUT_MS
  const { revision, pins } = await newestUnpinned(space)
  const connection = { ...session.options, timeoutMs, endpoints: session.endpoints.addresses }
  const query = { space: name === 'default' ? undefined : name, key: '', compactsAt: revision }
  const forecast = await readFreeQuota(session.world, connection, query)
  if (forecast?.isAfterCompaction !== true)
    output.progress(`skein: the server cannot predict how much of ${name} this frees, so it is compacted in any case`)
  else if (forecast.freeBytes < forecast.quotaBytes * MIN_FREE_FRACTION)
    return { type: 'too-full', freeBytes: forecast.freeBytes, pins }
  await space.compact(revision, { physical: true, timeoutMs }).catch((error: unknown) => {
    if (!(error instanceof SkeinError && error.code === 'compacted')) throw error
  })
  return { type: 'compacted', revision, pins }
}

async function newestUnpinned(space: Client): Promise<Pick<Compaction, 'revision' | 'pins'>> {
  const { header } = await space.range({ key: 'any', countOnly: true })
  let revision = header?.revision ?? 0
  const pins: string[] = []
  for (const [lease, holder] of await space.leaseHolders()) {
    const pinned = isPinLeaseId(lease) ? pinnedRevision(holder) : undefined
    if (pinned === undefined || pinned >= revision || (await isCompacted(space, pinned))) continue
    pins.push(describePin({ lease, revision: pinned }))
    revision = pinned
  }
  return { revision, pins }
}

/** A pin on a compacted revision protects nothing. */
async function isCompacted(space: Client, revision: number): Promise<boolean> {
  try {
    await space.range({ key: 'any', countOnly: true, revision })
    return false
  } catch (error) {
    if (error instanceof SkeinError && error.code === 'compacted') return true
    throw error
  }
}

/** After a linearizable read a server has applied the compaction, so its defragmentation waits for the removal. */
async function catchUp({ connect, options }: CommandSession, address: string, names: readonly string[]): Promise<void> {
  const client = connect({ ...options, endpoints: [address], dialLeaders: false })
  const reads = names.map((name) => spaceOf(client, name).range({ key: 'any', countOnly: true }))
  // The defragmentation reports a server that is down or lags.
  await Promise.allSettled(reads)
}

/** Disarms the space's alarms, and resolves with its free quota, which is infinite if unknown. */
async function reopen(client: Client, session: CommandSession, name: string): Promise<number> {
  const connection = { ...session.options, endpoints: session.endpoints.addresses }
  const where = { space: name === 'default' ? undefined : name, key: '' }
  const { freeBytes = Infinity, quotaBytes = Infinity } = (await readFreeQuota(session.world, connection, where)) ?? {}
  if (freeBytes < quotaBytes * MIN_FREE_FRACTION)
    refuse('quota-exceeded', `only ${describeFree(freeBytes)}, so any alarm stays: delete more, or raise --quota-bytes`)
  const space = spaceOf(client, name)
  await space.maintenance.disarm(await quotaAlarms(space))
  return freeBytes
}

const describeFree = (freeBytes: number): string => `${formatSize(Math.max(0, freeBytes))} of its quota are free`

function reportReclaimed(name: string, freeBytes: number, output: Output): void {
  const isKnown = Number.isFinite(freeBytes)
  if (output.json) output.object({ event: 'reclaimed', space: name, ...(isKnown && { freeBytes }) })
  else output.print(`${name} is reclaimed${isKnown ? `: ${describeFree(freeBytes)}` : ''}.`)
}
