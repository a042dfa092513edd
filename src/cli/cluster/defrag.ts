/** `skein defrag`. Defragments one server at a time, because a server is slower while it does so. */
import type { Client } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { Erasure } from '../../protocol/wire/index.ts'
import { reachableAddresses } from './survey.ts'
import { shortReason } from '../../ops/doctor/index.ts'
import { CLIENT_OPTIONS, type CommandSession } from '../client-session.ts'
import { EXIT, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import { flag, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export const DEFRAG_OPTIONS: OptionSpecs = {
  ...CLIENT_OPTIONS,
  cluster: flag('defragment every member, not only those in --endpoints'),
}

/** A long timeout, because the server copies its whole database file before it responds. */
export const DEFRAG_TIMEOUT_MS = 600_000

export async function defrag(session: CommandSession, parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals.length > 0)
    usage(`skein defrag takes options only, not ${JSON.stringify(parsed.positionals[0])}`)
  const { connect, endpoints, options } = session
  const client = connect({ ...options, endpoints: endpoints.addresses })
  const addresses = parsed.flag('cluster') ? await reachableAddresses(client, endpoints.addresses) : endpoints.addresses
  return defragmentEach(client, addresses, options.timeoutMs ?? DEFRAG_TIMEOUT_MS, output)
}

/** If defragmenting one server fails, continues with the others and returns exit code `EXIT.refused`. */
export async function defragmentEach(
  client: Client,
  addresses: readonly string[],
  timeoutMs: number,
  output: Output,
  erasing?: {
    readonly erasesObjects: boolean
    readonly onErased: (address: string, erasure: Erasure | undefined) => void
  },
): Promise<number> {
  let code: number = EXIT.ok
  for (const address of addresses) {
    try {
      const { dbSize: before } = await client.status(address)
      const erasure = await client.maintenance.erase(address, erasing?.erasesObjects, { timeoutMs })
      erasing?.onErased(address, erasure)
      const { dbSize: after } = await client.status(address)
      if (output.json) output.object({ event: 'defragmented', endpoint: address, before, after })
      else output.print(`Finished defragmenting ${address}: ${before} bytes, now ${after}`)
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
      code = EXIT.refused
      if (output.json)
        output.object({ event: 'not-defragmented', endpoint: address, code: error.code, message: error.message })
      else {
        const reason = error.code === 'unreachable' ? shortReason(error) : error.message
        output.progress(`Failed to defragment ${address}: ${reason} (${error.code}; see: ${commandName()} status)`)
      }
    }
  }
  return code
}
