/** The `--http-host` option (allowed `Host` names), which `skein up` passes on to its servers. */
import type { ServerOptions } from '../../cluster/member/index.ts'
import { isHostName } from '../../platform/world/index.ts'
import { usage } from '../exit.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'

export const HOST_OPTIONS: OptionSpecs = {
  'http-host': option(
    'NAME,…',
    'extra host names: accepted in the Host header on loopback without TLS, and as the domain of virtual-hosted S3 buckets (default: none)',
  ),
}

export function httpHostsOf(parsed: Parsed): Pick<ServerOptions, 'httpHosts'> {
  const text = parsed.text('http-host')
  if (text === undefined) return {}
  const httpHosts = text.split(',').map((name) => name.trim())
  const invalidName = httpHosts.find((name) => !isHostName(name))
  if (invalidName !== undefined)
    usage(
      `--http-host takes names without scheme and port, such as skein.example.com, not ${JSON.stringify(invalidName)}`,
    )
  return { httpHosts }
}
