/** Before a command deletes all data of something, a person must type its name again, and a script must add `--yes`. */
import { createInterface } from 'node:readline/promises'
import { refuse, usage } from './exit.ts'

export async function confirmDeletion(kind: 'space' | 'table', name: string): Promise<void> {
  const { stdin, stderr } = process
  if (!stdin.isTTY) usage(`this deletes everything in the ${kind} ${name}: add --yes`)
  const asking = createInterface({ input: stdin, output: stderr })
  const typed = await asking.question(`This deletes everything in the ${kind} ${name}. Type its name to confirm: `)
  asking.close()
  if (typed.trim() !== name)
    refuse('cancelled', `the ${kind} ${name} was not confirmed, so nothing was deleted`, `Type ${name}, or add --yes.`)
}
