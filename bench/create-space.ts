/** Creates spaces for benchmarks. */
import type { Client } from '../src/index.ts'
import { pause } from './operations/row.ts'

/** Retries for a while: just after startup, not every server has reported its feature level. */
export async function createSpace(client: Client, name: string, kind: 'strong' | 'available'): Promise<void> {
  for (let tries = 1; ; tries++) {
    try {
      return void (await client.spaces.create(name, { kind }))
    } catch (error) {
      if (tries === 100) throw error
      await pause(100)
    }
  }
}
