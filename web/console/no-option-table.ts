/** Bundle stub for the client's runtime option checks, to shrink the pages. Their calls are type-checked. */
import type { AvailableSpace, Client } from '../../src/client/index.ts'

export const withNameChecks = (client: Client): Client => client
export const availableWithNameChecks = (space: AvailableSpace): AvailableSpace => space
export const shardedWithNameChecks = <Space>(space: Space): Space => space
export const checkClientOptions = (): void => undefined
