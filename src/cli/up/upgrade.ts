/** `skein upgrade finish` raises the cluster feature level once all servers run the new version. */
import { createInterface } from 'node:readline/promises'
import type { Client } from '../../client/index.ts'
import { CLIENT_OPTIONS, withClient } from '../client-session.ts'
import type { Command } from '../command.ts'
import { EXIT, refuse } from '../exit.ts'
import { noun } from '../noun.ts'
import { flag } from '../options.ts'
import type { Output } from '../output.ts'

const STATUS_MS = 3_000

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
      options: { yes: flag('do not ask before raising the cluster feature level, which rules out a rollback') },
      details: ['Afterwards the cluster rejects older versions, so you can no longer roll back.'],
      run: async (_words, parsed, output) =>
        withClient(parsed, async (client, { endpoints }) => {
          // With --json, programs expect only the error object on stderr if the command fails.
          if (!output.json && (await wouldRaiseLevel(client, endpoints.addresses))) {
            output.progress('skein: this command raises the cluster feature level, which prevents a rollback.')
            if (!parsed.flag('yes')) await confirmOnTerminal(output)
          }
          await client.maintenance.finishUpgrade()
          if (output.json) output.object({ event: 'upgrade-finished' })
          else output.print('The upgrade is finished. The cluster no longer accepts servers of older versions.')
          return EXIT.ok
        }),
    },
  ],
})

/** True also if no server responds: the operator is then asked once too often, and not once too seldom. */
async function wouldRaiseLevel(client: Client, addresses: readonly string[]): Promise<boolean> {
  const statuses = addresses.map(async (address) => client.status(address, { timeoutMs: STATUS_MS }))
  return Promise.any(statuses).then(
    ({ level = 0, knownLevel = 0 }) => level < knownLevel,
    () => true,
  )
}

/** Never blocks a script. */
async function confirmOnTerminal({ terminal }: Output): Promise<void> {
  const { stdin, stderr } = process
  if (!terminal || !stdin.isTTY || !stderr.isTTY) return
  const lines = createInterface({ input: stdin, output: stderr })
  const closed = new Promise<string>((done) => lines.once('close', () => done('')))
  const response = await Promise.race([lines.question('Continue? [y/N] ').catch(() => ''), closed])
  lines.close()
  if (!/^y(?:es)?$/i.test(response.trim()))
    refuse(
      'cancelled',
      'raising the cluster feature level was not confirmed, so nothing was changed',
      'To continue, add --yes.',
    )
}
