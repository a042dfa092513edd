/** `skein upgrade finish` raises the cluster feature level once all servers run the new version. */
import { CLIENT_OPTIONS, withClient } from '../client-session.ts'
import type { Command } from '../command.ts'
import { EXIT } from '../exit.ts'
import { noun } from '../noun.ts'

export const UPGRADE_COMMAND: Command = noun({
  name: 'upgrade',
  group: 'cluster',
  summary: 'finish a rolling upgrade',
  options: CLIENT_OPTIONS,
  examples: ['upgrade finish'],
  verbs: [
    {
      name: 'finish',
      summary: 'raise the cluster feature level, once all servers run the new version',
      usage: '',
      details: ['Afterwards the cluster rejects older versions, so you can no longer roll back.'],
      run: async (_words, parsed, output) =>
        withClient(parsed, async (client) => {
          await client.maintenance.finishUpgrade()
          if (output.json) output.object({ event: 'upgrade-finished' })
          else output.print('The upgrade is finished. The cluster no longer accepts servers of older versions.')
          return EXIT.ok
        }),
    },
  ],
})
