# Argo CD health checks for every Quorate kind. Merge this into Argo CD's ConfigMap; `kubectl apply` would drop your settings.
#
#   kubectl -n argocd patch configmap argocd-cm --patch-file examples/gitops/argocd/argocd-cm.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  resource.customizations.health.quorate.dev_RaftCluster: &health |
    local status = obj.status or {}
    local conditions = {}
    for _, condition in ipairs(status.conditions or {}) do
      conditions[condition.type] = condition
    end
    local function holds(name)
      return conditions[name] ~= nil and conditions[name].status == "True"
    end
    local function health(result, condition)
      return { status = result, message = condition.reason .. ": " .. condition.message }
    end

    local ready, degraded, progressing = conditions.Ready, conditions.Degraded, conditions.Progressing
    if ready == nil or status.observedGeneration ~= obj.metadata.generation then
      return { status = "Progressing", message = "the operator has not observed this spec yet" }
    end
    if holds("Stalled") then
      return health("Degraded", conditions.Stalled)
    end
    if holds("Degraded") then
      -- Degraded fails a sync wave, so a member that restarts during a change must not count.
      local blocks = ready.reason == degraded.reason or not holds("Progressing")
      -- A JobQueue without its Role stays Ready for its other tenants.
      local lacksRole = degraded.reason == "KubernetesBackendFailing"
      if holds("Reconciling") or (lacksRole and holds("Ready")) or (blocks and not holds("Ready")) then
        return health("Degraded", degraded)
      end
    end
    if progressing ~= nil and (progressing.reason == "Paused" or progressing.reason == "RolloutPaused") then
      return health("Suspended", progressing)
    end
    if holds("Ready") then
      return health("Healthy", holds("Degraded") and degraded or ready)
    end
    return health("Progressing", ready)
  resource.customizations.health.quorate.dev_Cache: *health
  resource.customizations.health.quorate.dev_RateLimiter: *health
  resource.customizations.health.quorate.dev_CommitLog: *health
  resource.customizations.health.quorate.dev_GeoStore: *health
  resource.customizations.health.quorate.dev_JobQueue: *health
  resource.customizations.health.quorate.dev_KvStore: *health
  resource.customizations.health.quorate.dev_StreamProcessor: *health
  resource.customizations.health.quorate.dev_WebApp: *health
