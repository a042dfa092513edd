/** The name that a hosting platform gives an application. Unlike its settings, that is not copied to staging. */

/**
 * Each platform's documented variables that stay the same across deploys, and are unique across all of its accounts.
 * Cloud Run's `K_SERVICE` is not: every project and region may have a service of that name.
 */
const VARIABLES: readonly (readonly string[])[] = [
  ['FLY_APP_NAME'],
  ['RENDER_SERVICE_ID'],
  ['RAILWAY_ENVIRONMENT_ID', 'RAILWAY_SERVICE_ID'],
  ['KOYEB_SERVICE_ID'],
  // Azure Container Apps
  ['CONTAINER_APP_NAME', 'CONTAINER_APP_ENV_DNS_SUFFIX'],
]

export function platformDeployment(variables: Readonly<Partial<Record<string, string>>>): string | undefined {
  const found = VARIABLES.find((names) => names.every((name) => (variables[name] ?? '') !== ''))
  return found?.map((name) => variables[name]).join('/')
}
