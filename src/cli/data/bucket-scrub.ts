/** `skein bucket scrub`: has every server read its blobs now, and reports how much each one compared. */
import { scrubCluster, type Client } from '../../client/index.ts'
import { formatSize } from '../../ops/health/index.ts'
import type { ServerScrub } from '../../protocol/wire/index.ts'
import type { CommandSession } from '../client-session.ts'
import { commandName } from '../command-name.ts'
import { EXIT } from '../exit.ts'
import type { Output } from '../output.ts'

const PROGRESS_MS = 10_000

export async function scrubBuckets(client: Client, session: CommandSession, output: Output): Promise<number> {
  const { world, options, endpoints } = session
  const { members } = await client.memberList()
  let printedMs = world.clock.monotonicMs()
  const results = await scrubCluster(world, { ...options, endpoints: endpoints.addresses }, (running) => {
    if (world.clock.monotonicMs() - printedMs < PROGRESS_MS) return
    printedMs = world.clock.monotonicMs()
    output.progress(`${formatSize(running.reduce((sum, { bytes }) => sum + bytes, 0))} compared so far`)
  })
  const nameOf = (id: bigint): string => members.find((member) => member.id === id)?.name || id.toString(16)
  const servers = results.map((result) => Object.assign({ name: nameOf(result.memberId) }, result))
  const hasDamage = servers.some(({ unrepaired }) => unrepaired > 0)
  const isHealthy = !hasDamage && servers.every(({ isComplete }) => isComplete)
  if (output.json) output.object({ isHealthy, servers })
  else {
    if (servers.length === 0) output.print('The cluster has no buckets, so nothing was compared.')
    for (const server of servers) output.print(`${server.name}: ${describeScrub(server)}`)
    if (hasDamage) output.print(`\`${commandName()} bucket verify\` names the objects that are lost.`)
  }
  return isHealthy ? EXIT.ok : EXIT.refused
}

function describeScrub({ isComplete, error, blobs, bytes, repaired, unrepaired }: ServerScrub): string {
  if (!isComplete && blobs === 0) return `not scrubbed: ${error}`
  const compared = `compared ${blobs} ${blobs === 1 ? 'blob' : 'blobs'} (${formatSize(bytes)}) with the checksums`
  const damaged = repaired + unrepaired
  const found = damaged === 0 ? 'no damage' : `${damaged} damaged or missing, ${repaired} repaired`
  return `${compared}: ${found}${isComplete ? '' : `. Incomplete: ${error}`}`
}
