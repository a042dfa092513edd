/** The gRPC metadata that selects the space of a client's calls. */
import { SPACE_METADATA } from '../../protocol/wire/index.ts'

/** Returns the gRPC metadata that addresses calls to a space. */
export function inSpace(
  metadata: Readonly<Record<string, string>> | undefined,
  name: string,
): Readonly<Record<string, string>> {
  const others = Object.entries(metadata ?? {}).filter(([key]) => key.toLowerCase() !== SPACE_METADATA)
  return { ...Object.fromEntries(others), [SPACE_METADATA]: name }
}

/** The space to which this gRPC metadata addresses calls. */
export function spaceOf(metadata: Readonly<Record<string, string>> = {}): string {
  return Object.entries(metadata).find(([key]) => key.toLowerCase() === SPACE_METADATA)?.[1] ?? 'default'
}
