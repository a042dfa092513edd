/** The `--http-host` option (allowed `Host` names), which `skein up` passes on to its servers. */
import type { ServerOptions } from '../../cluster/member/index.ts'
import { isHostName } from '../../platform/world/index.ts'
import { usage } from '../exit.ts'
import type { OptionSpecs, Parsed } from '../options.ts'
import { option } from '../options.ts'

export const HOST_OPTIONS: OptionSpecs = {
  'http-host': option(
    'NAME,…',
    'further names of the cluster: browsers, probes and Prometheus may use them at a loopback address without TLS, and programs for S3 may put a bucket before them',
  ),
}

export function httpHostsOf(parsed: Parsed): Pick<ServerOptions, 'httpHosts'> {
  const text = parsed.text('http-host')
  if (text === undefined) return {}
  const httpHosts = text.split(',').map((name) => name.trim())
  const wrong = httpHosts.find((name) => !isHostName(name))
  if (wrong !== undefined)
    usage(`--http-host takes names without scheme and port, such as skein.example.com, not ${JSON.stringify(wrong)}`)
  return { httpHosts }
}
