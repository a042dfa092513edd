/** Checks that a bucket exists before a command uses it. */
import type { Client } from '../../client/index.ts'
import { refuse } from '../exit.ts'
import { commandName } from '../command-name.ts'

export async function requireBucket(client: Client, name: string): Promise<void> {
  const buckets = await client.buckets.list()
  if (buckets.some((bucket) => bucket.name === name)) return
  refuse('not-found', `there is no bucket ${JSON.stringify(name)}`, `See all buckets: ${commandName()} bucket list`)
}
