# Argo CD's health check for a RedisGroup. To install it:
#   kubectl -n argocd patch configmap argocd-cm --patch-file kubernetes/argocd/health.yaml
data:
  resource.customizations.health.redfleet.io_RedisGroup: |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local ready, available = conditions.Ready, conditions.Available
    if status.observedGeneration ~= obj.metadata.generation or available == nil then
      return {status = "Progressing", message = "waiting for the operator"}
    elseif conditions.Stalled then
      return {status = "Degraded", message = conditions.Stalled.message}
    elseif conditions.Reconciling then
      return {status = "Progressing", message = conditions.Reconciling.message}
    elseif ready == nil or ready.status == "True" then
      -- A hibernated group has no condition Ready. Suspended would block the next sync wave.
      return {status = "Healthy", message = available.message}
    elseif available.status == "True" or not status.initialized then
      return {status = "Progressing", message = ready.message}
    end
    return {status = "Degraded", message = available.message}
