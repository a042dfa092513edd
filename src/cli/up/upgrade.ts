/** `skein upgrade finish` raises the cluster feature level once all servers run the new version. */
import { CLIENT_OPTIONS, withClient } from '../client-session.ts'
import { EXIT, usage } from '../exit.ts'
import { commandName } from '../command-name.ts'
import type { OptionSpecs, Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export const UPGRADE_OPTIONS: OptionSpecs = CLIENT_OPTIONS

export async function upgrade(parsed: Parsed, output: Output): Promise<number> {
  if (parsed.positionals.length !== 1 || parsed.positionals[0] !== 'finish')
    usage(`usage: ${commandName()} upgrade finish`)
  return withClient(parsed, async (client) => {
    await client.maintenance.finishUpgrade()
    if (output.json) output.object({ event: 'upgrade-finished' })
    else output.print('The upgrade is finished. The cluster no longer accepts servers of older versions.')
    return EXIT.ok
  })
}
