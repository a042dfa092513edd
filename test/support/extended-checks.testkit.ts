/** The `skip` option of a costly case whose feature has another case in CI. */
export const EXTENDED_ONLY: string | false =
  process.env['SKEIN_CHECKS'] === undefined && 'is slow: SKEIN_CHECKS=1 runs it'
