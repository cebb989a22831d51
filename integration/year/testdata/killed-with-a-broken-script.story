# A restarted daemon stopped the service that it should have adopted, because it could not read the script.
week
     1s script-syntax-error      web owner      8s 0
     1s script-rights            db  owner      8s 0
     3s picket-killed-everywhere web owner      0s 0
