/** `skein reclaim`: reopens a space at its quota after its data was deleted. It compacts, defragments and disarms. */
import { readFreeQuota, type Client } from '../../client/index.ts'
import { formatSize } from '../../ops/health/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { describePin, isPinLeaseId, pinnedRevision } from '../../protocol/wire/index.ts'
import { CLIENT_OPTIONS, withClient, type CommandSession } from '../client-session.ts'
import type { Command } from '../command.ts'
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

const spaceOf = (client: Client, name: string): Client => (name === 'default' ? client : client.space(name))

async function reclaim(client: Client, session: CommandSession, parsed: Parsed, output: Output): Promise<number> {
  const timeoutMs = session.options.timeoutMs ?? DEFRAG_TIMEOUT_MS
  const named = parsed.text('space')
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
  const defragmentAndReopen = async (compacted: readonly string[]): Promise<void> => {
    for (const address of addresses) await catchUp(session, address, compacted)
    code = Math.max(code, await defragmentEach(client, addresses, timeoutMs, output))
    await forEachSpace(compacted, async (name) => reopen(client, session, name, output))
  }

  const compacted: string[] = []
  const tooFull: string[] = []
  await forEachSpace(full, async (name) => {
    const shortage = await compactIfEnough(client, session, name, output)
    if (shortage === undefined) compacted.push(name)
    else tooFull.push(name)
  })
  if (compacted.length + tooFull.length > 0) await defragmentAndReopen(compacted)

  // The forecast cannot tell how much a defragmentation frees, which discards nothing. So it is repeated after one.
  const compactedLater: string[] = []
  await forEachSpace(tooFull, async (name) => {
    const shortage = await compactIfEnough(client, session, name, output)
    if (shortage !== undefined)
      refuse('quota-exceeded', `${shortage}, so its history and any alarm stay: delete more, or raise --quota-bytes`)
    compactedLater.push(name)
  })
  if (compactedLater.length > 0) await defragmentAndReopen(compactedLater)
  return code
}

/** Discards the history, or else resolves with how little that would free. */
async function compactIfEnough(
  client: Client,
  session: CommandSession,
  name: string,
  output: Output,
): Promise<string | undefined> {
  const space = spaceOf(client, name)
  const timeoutMs = session.options.timeoutMs ?? DEFRAG_TIMEOUT_MS
  const revision = await newestUnpinned(space, output)
  const connection = { ...session.options, timeoutMs, endpoints: session.endpoints.addresses }
  const query = { space: name === 'default' ? undefined : name, key: '', compactsAt: revision }
  const forecast = await readFreeQuota(session.world, connection, query)
  if (forecast?.isAfterCompaction !== true)
    output.progress(`skein: the server cannot predict how much of ${name} this frees, so it is compacted in any case`)
  else if (forecast.freeBytes < forecast.quotaBytes * MIN_FREE_FRACTION)
    return `only ${formatSize(Math.max(0, forecast.freeBytes))} of its quota would be free`
  await space.compact(revision, { physical: true, timeoutMs }).catch((error: unknown) => {
    if (!(error instanceof SkeinError && error.code === 'compacted')) throw error
  })
  return undefined
}

async function newestUnpinned(space: Client, output: Output): Promise<number> {
  const { header } = await space.range({ key: 'any', countOnly: true })
  let revision = header?.revision ?? 0
  for (const [lease, holder] of await space.leaseHolders()) {
    const pinned = isPinLeaseId(lease) ? pinnedRevision(holder) : undefined
    if (pinned === undefined || pinned >= revision) continue
    output.progress(`skein: ${describePin({ lease, revision: pinned })}`)
    revision = pinned
  }
  return revision
}

/** After a linearizable read a server has applied the compaction, so its defragmentation waits for the removal. */
async function catchUp({ connect, options }: CommandSession, address: string, names: readonly string[]): Promise<void> {
  const client = connect({ ...options, endpoints: [address], dialLeaders: false })
  const reads = names.map((name) => spaceOf(client, name).range({ key: 'any', countOnly: true }))
  // The defragmentation reports a server that is down.
  await Promise.allSettled(reads)
}

async function reopen(client: Client, session: CommandSession, name: string, output: Output): Promise<void> {
  const connection = { ...session.options, endpoints: session.endpoints.addresses }
  const where = { space: name === 'default' ? undefined : name, key: '' }
  const { freeBytes = Infinity, quotaBytes = Infinity } = (await readFreeQuota(session.world, connection, where)) ?? {}
  const free = `${formatSize(Math.max(0, freeBytes))} of its quota are free`
  if (freeBytes < quotaBytes * MIN_FREE_FRACTION)
    refuse('quota-exceeded', `only ${free}, so any alarm stays: delete more, or raise --quota-bytes`)
  const space = spaceOf(client, name)
  await space.maintenance.disarm(await quotaAlarms(space))
  const isKnown = Number.isFinite(freeBytes)
  if (output.json) output.object({ event: 'reclaimed', space: name, ...(isKnown && { freeBytes }) })
  else output.print(`${name} is reclaimed${isKnown ? `: ${free}` : ''}.`)
}
