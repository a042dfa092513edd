/** `npm run bench -- sizing [resources [WORD] | regions]` prints the measurements of docs/operations/production.md. */
import { tableOf } from '../performance/page.ts'
import { measureRegions } from './regions.ts'
import { measureResources } from './resources.ts'

export async function benchSizing(part: string | undefined, word: string, isSmoke: boolean): Promise<void> {
  if (part !== undefined && part !== 'resources' && part !== 'regions')
    throw new Error(`sizing takes resources or regions, not ${part}`)
  if (part !== 'regions') console.log(`${tableOf(await measureResources(word, isSmoke))}\n`)
  if (part !== 'resources') console.log(`${tableOf(await measureRegions(isSmoke))}\n`)
}
